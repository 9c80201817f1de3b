import com.google.gson.Gson;
import com.google.gson.JsonParser;
import com.google.protobuf.Message;
import com.google.protobuf.util.JsonFormat;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.GrpcSslContexts;
import io.temporal.client.WorkflowClient;
import io.temporal.client.WorkflowClientOptions;
import io.temporal.client.WorkflowOptions;
import io.temporal.serviceclient.MetricsTag;
import io.temporal.serviceclient.OperatorServiceStubs;
import io.temporal.serviceclient.OperatorServiceStubsOptions;
import io.temporal.serviceclient.WorkflowServiceStubs;
import io.temporal.serviceclient.WorkflowServiceStubsOptions;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;

/**
 * The trial's client on the Java SDK, with its default retries. ../stock_clients.py has the protocol.
 *
 * <p>Arguments: address, certificate folder, task queue.
 */
public class TrialClient {
  private static final Gson JSON = new Gson();

  record Call(String number, String namespace, String method, String workflowId, String argument) {
    Object sendRpc(List<Object> stubs) throws ReflectiveOperationException, IOException {
      var name = Character.toLowerCase(workflowId.charAt(0)) + workflowId.substring(1);
      for (var stub : stubs) {
        for (var rpc : stub.getClass().getMethods()) {
          if (rpc.getName().equals(name)) {
            var request = (Message.Builder) rpc.getParameterTypes()[0].getMethod("newBuilder").invoke(null);
            var fields = new String(Base64.getDecoder().decode(argument), StandardCharsets.UTF_8);
            JsonFormat.parser().merge(fields, request);
            var field = request.getDescriptorForType().findFieldByName("namespace");
            if (field != null && !request.hasField(field)) {
              request.setField(field, namespace);
            }
            var response = (Message) rpc.invoke(stub, request.build());
            return JsonParser.parseString(JsonFormat.printer().print(response));
          }
        }
      }
      throw new NoSuchMethodException(name);
    }

    Object send(WorkflowClient client, String taskQueue) {
      var workflow = client.newUntypedWorkflowStub(workflowId);
      return switch (method) {
        case "start" -> {
          var options = WorkflowOptions.newBuilder().setWorkflowId(workflowId).setTaskQueue(taskQueue);
          client.newUntypedWorkflowStub("Account", options.build()).start(List.of(argument));
          yield null;
        }
        case "signal" -> {
          workflow.signal("submit", argument);
          yield null;
        }
        case "update" -> workflow.update("record", Map.class, argument);
        case "query" -> workflow.query("state", Map.class);
        case "result" -> workflow.getResult(Map.class);
        default -> throw new IllegalArgumentException("unknown method " + method);
      };
    }

    void respond(WorkflowClient client, List<Object> stubs, String taskQueue) {
      var response = new HashMap<String, Object>(Map.of("number", number));
      try {
        response.put("value", method.equals("rpc") ? sendRpc(stubs) : send(client, taskQueue));
      } catch (InvocationTargetException error) {
        response.put("error", error.getCause().toString());
        response.put("code", Status.fromThrowable(error).getCode().name());
      } catch (RuntimeException | ReflectiveOperationException | IOException error) {
        response.put("error", error + ": " + error.getCause());
        error.printStackTrace();
      }
      System.out.println(JSON.toJson(response));
    }
  }

  public static void main(String[] arguments) throws IOException {
    Path certificates = Path.of(arguments[1]);
    var tls =
        GrpcSslContexts.forClient()
            .trustManager(certificates.resolve("ca.pem").toFile())
            .keyManager(
                certificates.resolve("operator.pem").toFile(),
                certificates.resolve("operator.key").toFile())
            .build();
    var connection = WorkflowServiceStubsOptions.newBuilder().setTarget(arguments[0]);
    var service = WorkflowServiceStubs.newServiceStubs(connection.setSslContext(tls).build());
    var operator = OperatorServiceStubsOptions.newBuilder().setChannel(service.getRawChannel());
    var operatorStub = OperatorServiceStubs.newServiceStubs(operator.validateAndBuildWithDefaults()).blockingStub();
    var workflowStub = service.blockingStub().withOption(MetricsTag.HISTORY_LONG_POLL_CALL_OPTIONS_KEY, true);
    List<Object> stubs = List.of(operatorStub, workflowStub);

    var clients = new HashMap<String, WorkflowClient>();
    var words = new Scanner(System.in);
    while (words.hasNext()) {
      var call = new Call(words.next(), words.next(), words.next(), words.next(), words.next());
      var options = WorkflowClientOptions.newBuilder().setNamespace(call.namespace()).build();
      var client =
          clients.computeIfAbsent(call.namespace(), name -> WorkflowClient.newInstance(service, options));
      new Thread(() -> call.respond(client, stubs, arguments[2])).start();
    }
  }
}
