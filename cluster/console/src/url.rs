//! The console's addresses. Names travel in the query, because a path cannot hold a name like `..`.

/// The path of the console's first page, and the prefix of all others.
pub const ROOT: &str = "/console";

/// Returns the address of a page. Empty parameters are left out.
pub(crate) fn page(path: &str, parameters: &[(&str, &str)]) -> String {
    let given = parameters.iter().filter(|(_, value)| !value.is_empty());
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(given)
        .finish();
    match query.is_empty() {
        true => format!("{ROOT}{path}"),
        false => format!("{ROOT}{path}?{query}"),
    }
}

pub(crate) fn namespace(name: &str) -> String {
    page("/namespace", &[("namespace", name)])
}

pub(crate) fn operation(namespace: &str, id: &str) -> String {
    page("/operation", &[("namespace", namespace), ("id", id)])
}

pub(crate) fn plan(name: &str) -> String {
    page("/plan", &[("name", name)])
}

/// The address of a page about moving `namespace` to the cluster `to`.
pub(crate) fn moving(path: &str, namespace: &str, to: &str) -> String {
    page(path, &[("namespace", namespace), ("to", to)])
}

/// Whether a redirect to `address` stays in the console.
pub(crate) fn is_own(address: &str) -> bool {
    let rest = address.strip_prefix(ROOT);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
        && address.bytes().all(|byte| byte.is_ascii_graphic())
        && !address.contains(['\\', '#'])
        && !address
            .split('?')
            .next()
            .is_some_and(|path| path.contains(['.', '%']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_encoded() {
        assert_eq!(
            namespace("a&b=<c>"),
            "/console/namespace?namespace=a%26b%3D%3Cc%3E"
        );
    }

    #[test]
    fn redirects_stay_in_the_console() {
        for own in ["/console", "/console?q=a", &namespace("../a.b")] {
            assert!(is_own(own), "{own}");
        }
        for other in [
            "",
            "//a.example",
            "/consoles",
            "/console/../a",
            "/console/%2e%2e",
            "/console/\n",
        ] {
            assert!(!is_own(other), "{other}");
        }
    }
}
