// Prints every key of Temporal Server's configuration file with its type, by reflection over config.Config.
// The tests of cluster/config compare Meridian's keys with the output.
package main

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"go.temporal.io/server/common/config"
	"go.temporal.io/server/common/headers"
)

func main() {
	fmt.Printf("# The configuration keys of Temporal Server %s, derived by reflection over its config.Config.\n", headers.ServerVersion)
	fmt.Println("# NAME is a map key, and [] a list element. To regenerate this file, run:")
	fmt.Println("#   go -C scenarios/compat/temporal run ./configkeys > cluster/config/src/temporal_keys.txt")
	printKeys("", reflect.TypeFor[config.Config]())
}

func printKeys(path string, t reflect.Type) {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		fmt.Println(path, "duration")
	case t.Kind() == reflect.Pointer:
		printKeys(path, t.Elem())
	case t.Kind() == reflect.Map:
		printKeys(path+".NAME", t.Elem())
	case t.Kind() == reflect.Slice:
		printKeys(path+"[]", t.Elem())
	case t.Kind() == reflect.Struct:
		if printFields(path, t) == 0 {
			// The type has its own YAML decoder.
			fmt.Println(path, "interface")
		}
	default:
		fmt.Println(path, t.Kind())
	}
}

// printFields follows the naming rules of gopkg.in/yaml.v3 and returns the number of fields that it decodes.
func printFields(path string, t reflect.Type) (count int) {
	for i := range t.NumField() {
		field := t.Field(i)
		name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if name == "-" || !field.IsExported() {
			continue
		}
		count++
		if name == "" {
			name = strings.ToLower(field.Name)
		}
		if options == "inline" {
			printKeys(path, field.Type)
		} else {
			printKeys(strings.TrimPrefix(path+"."+name, "."), field.Type)
		}
	}
	return count
}
