import io.grpc.netty.shaded.io.grpc.netty.GrpcSslContexts;
import io.temporal.activity.Activity;
import io.temporal.activity.ActivityOptions;
import io.temporal.activity.DynamicActivity;
import io.temporal.activity.LocalActivityOptions;
import io.temporal.client.WorkflowClient;
import io.temporal.client.WorkflowClientOptions;
import io.temporal.common.converter.EncodedValues;
import io.temporal.failure.ChildWorkflowFailure;
import io.temporal.serviceclient.WorkflowServiceStubs;
import io.temporal.serviceclient.WorkflowServiceStubsOptions;
import io.temporal.worker.WorkerFactory;
import io.temporal.worker.WorkerFactoryOptions;
import io.temporal.workflow.ChildWorkflowOptions;
import io.temporal.workflow.QueryMethod;
import io.temporal.workflow.SignalMethod;
import io.temporal.workflow.UpdateMethod;
import io.temporal.workflow.Workflow;
import io.temporal.workflow.WorkflowInterface;
import io.temporal.workflow.WorkflowMethod;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * The trial's worker on the Java SDK. docs/internals/application-trial.md specifies the workflow.
 *
 * <p>Arguments: address, certificate folder, gate folder, task queue, workflow cache size.
 */
public class TrialWorker {
  @WorkflowInterface
  public interface Account {
    @WorkflowMethod
    Map<String, List<String>> run(List<String> operations);

    @SignalMethod
    void submit(String operation);

    @UpdateMethod
    Map<String, List<String>> record(String key);

    @QueryMethod
    Map<String, List<String>> state();
  }

  public static class AccountWorkflow implements Account {
    private final List<String> signals = new ArrayList<>();
    private final List<String> updates = new ArrayList<>();
    private final List<String> results = new ArrayList<>();
    private final List<String> pending = new ArrayList<>();

    @Override
    public Map<String, List<String>> run(List<String> operations) {
      pending.addAll(0, operations);
      while (true) {
        Workflow.await(() -> !pending.isEmpty());
        String[] operation = pending.remove(0).split(":", -1);
        if (operation[0].equals("close")) {
          return state();
        }
        if (!operation[0].equals("note")) {
          results.add(execute(operation[0], operation[1]));
        }
      }
    }

    @Override
    public void submit(String operation) {
      signals.add(operation);
      pending.add(operation);
    }

    @Override
    public Map<String, List<String>> record(String key) {
      updates.add(key);
      return state();
    }

    @Override
    public Map<String, List<String>> state() {
      return Map.of(
          "signals", List.copyOf(signals),
          "updates", List.copyOf(updates),
          "results", List.copyOf(results));
    }

    private static String execute(String kind, String key) {
      if (kind.equals("child")) {
        String id = Workflow.getInfo().getWorkflowId() + "." + key;
        var options = ChildWorkflowOptions.newBuilder().setWorkflowId(id).build();
        try {
          Account child = Workflow.newChildWorkflowStub(Account.class, options);
          return child.run(List.of("charge:" + key, "close:")).get("results").get(0);
        } catch (ChildWorkflowFailure failure) {
          return "child failed";
        }
      }
      Duration timeout = Duration.ofSeconds(key.equals("held") ? 300 : 3);
      if (kind.equals("local")) {
        var options = LocalActivityOptions.newBuilder().setStartToCloseTimeout(timeout).build();
        return Workflow.newUntypedLocalActivityStub(options).execute(kind, String.class, key);
      }
      var options = ActivityOptions.newBuilder().setStartToCloseTimeout(timeout).build();
      return Workflow.newUntypedActivityStub(options).execute(kind, String.class, key);
    }
  }

  record Activities(Path gates) implements DynamicActivity {
    @Override
    public Object execute(EncodedValues arguments) {
      var info = Activity.getExecutionContext().getInfo();
      String key = arguments.get(0, String.class);
      String name = info.getActivityType() + ":" + info.getWorkflowId() + ":" + key;
      try {
        String line = name + " " + info.getRunId() + " " + info.getActivityId() + "\n";
        Files.writeString(
            gates.resolve("executions"), line, StandardOpenOption.CREATE, StandardOpenOption.APPEND);
        if (key.equals("held")) {
          Files.writeString(gates.resolve(name + ".started"), "");
          while (!Files.exists(gates.resolve(name + ".released"))) {
            Thread.sleep(50);
          }
        }
      } catch (IOException | InterruptedException error) {
        throw Activity.wrap(error);
      }
      return name + ":" + UUID.randomUUID();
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
    var namespace = WorkflowClientOptions.newBuilder().setNamespace("orders").build();
    // The SDK takes a size of 0 as its default size.
    int cacheSize = Math.max(1, Integer.parseInt(arguments[4]));
    var cache = WorkerFactoryOptions.newBuilder().setWorkflowCacheSize(cacheSize).build();
    var factory = WorkerFactory.newInstance(WorkflowClient.newInstance(service, namespace), cache);
    var worker = factory.newWorker(arguments[3]);
    worker.registerWorkflowImplementationTypes(AccountWorkflow.class);
    worker.registerActivitiesImplementations(new Activities(Path.of(arguments[2])));
    factory.start();
  }
}
