"""A real StatsD server, and OTLP receivers built on the official messages, get the expected data.

West is two processes and exports over gRPC. East is one process and exports over HTTP.
Each receiver is unavailable for its first request, and reports one rejected span for its second.
"""

import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import grpc  # type: ignore[import-untyped]
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2 as otlp
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2_grpc as otlp_grpc
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import PollWorkflowTaskQueueRequest
from temporalio.client import Client

from scenarios.deploy import monitored
from scenarios.deploy.sandbox import LOGS, Sandbox, sandbox, wait_for
from scenarios.harness.postgres import postgres_server
from scenarios.python.program import run_and_exit

CLIENT_SPAN = "0123456789abcdef"
START, POLL, UNSAMPLED = ("a" * 32, "b" * 32, "c" * 32)
TRACING = {"OTEL_TRACES_EXPORTER": "otlp", "OTEL_EXPORTER_OTLP_HEADERS": "api-key=a%20b"}
# A StatsD backend that prints each flush.
BACKEND = "exports.init = (_, __, events) => events.on('flush', (_, metrics) => console.log(JSON.stringify(metrics)));"

spans: dict[str, dict[str, str]] = {}
requests: dict[str, list[Any]] = {"grpc": [], "http": []}


def record(request: Any, headers: Any) -> None:
    assert headers["api-key"] == "a b"
    for resource in request.resource_spans:
        for span in resource.scope_spans[0].spans:
            assert 0 < span.start_time_unix_nano <= span.end_time_unix_nano
            attributes = {a.key: a.value.string_value for a in [*resource.resource.attributes, *span.attributes]}
            spans[span.span_id.hex()] = {**attributes, "trace": span.trace_id.hex(), "parent": span.parent_span_id.hex()}


def receive(protocol: str, request: Any, headers: Any) -> Any:
    """Returns the response, or None for an outage."""
    requests[protocol].append(request)
    if len(requests[protocol]) == 1:
        return None
    record(request, headers)
    rejection = otlp.ExportTracePartialSuccess(rejected_spans=1, error_message="over quota")
    return otlp.ExportTraceServiceResponse(partial_success=rejection if len(requests[protocol]) == 2 else None)


class GrpcReceiver:
    def Export(self, request: Any, context: Any) -> Any:
        response = receive("grpc", request, dict(context.invocation_metadata()))
        return context.abort(grpc.StatusCode.UNAVAILABLE, "starting") if response is None else response


class HttpReceiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert self.path == "/v1/traces"
        request = otlp.ExportTraceServiceRequest.FromString(self.rfile.read(int(self.headers["content-length"])))
        response = receive("http", request, self.headers)
        self.send_response_only(503 if response is None else 200)
        self.end_headers()
        self.wfile.write(b"" if response is None else response.SerializeToString())


def start_receivers(box: Sandbox) -> None:
    server = grpc.server(ThreadPoolExecutor(1))
    otlp_grpc.add_TraceServiceServicer_to_server(GrpcReceiver(), server)
    server.add_insecure_port("127.0.0.1:4317")
    server.start()
    box.stack.callback(server.stop, 0)
    threading.Thread(target=HTTPServer(("127.0.0.1", 4318), HttpReceiver).serve_forever, daemon=True).start()
    backend = str(box.write("backend.js", BACKEND))
    config = box.write("statsd.json", {"flushInterval": 1000, "deleteIdleStats": True, "backends": [backend]})
    # StatsD calls a function that Node.js has removed.
    preload = box.write("preload.js", "require('util').log = console.log;")
    box.start("statsd", "env", f"NODE_OPTIONS=--require={preload}", "statsd", config)
    wait_for("StatsD", lambda: "server is up" in (LOGS / "statsd.log").read_text())


async def call_standby(address: str) -> None:
    client = await Client.connect(address)
    headers = {"traced": f"00-{START}-{CLIENT_SPAN}-01", "unsampled": f"00-{UNSAMPLED}-{CLIENT_SPAN}-00", "malformed": "00-x"}
    for name, header in headers.items():
        await client.start_workflow("any", id=name, task_queue=name, rpc_metadata={"traceparent": header})
    poll = PollWorkflowTaskQueueRequest(namespace="default", task_queue=TaskQueue(name="traced"))
    await client.workflow_service.poll_workflow_task_queue(poll, metadata={"traceparent": f"00-{POLL}-{CLIENT_SPAN}-01"})


def path_to(span_id: str) -> str:
    if span_id not in spans:
        return span_id
    span = spans[span_id]
    return f"{path_to(span['parent'])} {span['meridian.cluster']}/{span['service.name'].removeprefix('io.temporal.')}"


def has_path(trace: str, path: str) -> bool:
    paths = [path_to(span_id) for span_id, span in spans.copy().items() if span["trace"] == trace]
    assert f"{CLIENT_SPAN} {path}" in paths, paths
    return True


def flushed(kind: str, name: str) -> list[float]:
    flushes = [json.loads(line) for line in (LOGS / "statsd.log").read_text().split("\n")[:-1] if line.startswith("{")]
    return [flush[kind][name] for flush in flushes if name in flush[kind]]


def main() -> None:
    with sandbox() as box:
        start_receivers(box)
        datastore = box.stack.enter_context(postgres_server(box.folder, 5432)).create("west")
        pair = monitored.configure(box, datastore, [["frontend", "worker"], ["history", "matching"]])
        west, east = pair
        east.configure({"global": {"metrics": {"statsd": {"hostPort": "127.0.0.1:8125", "prefix": "temporal"}}}})
        asyncio.run(west.schema("setup"))
        monitored.start(west, TRACING)
        monitored.start(east, {**TRACING, "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"})
        monitored.replicate(pair)
        asyncio.run(call_standby(east.address))
        wait_for("the trace of a start", partial(has_path, START, "east/frontend west/frontend west/history"))
        wait_for("the trace of a poll", partial(has_path, POLL, "east/frontend west/frontend west/matching west/history"))
        for host in [*east.hosts, *west.hosts]:
            asyncio.run(host.stop())
        assert {span.get("temporalWorkflowID") for span in spans.values()} == {None, "traced", "malformed"}
        assert all(span["trace"] != UNSAMPLED for span in spans.values())
        for protocol, cluster in {"grpc": west, "http": east}.items():
            assert requests[protocol][0] in requests[protocol][1:], f"the first {protocol} request was not retried"
            [warning] = [line for host in cluster.hosts for line in host.log.read_text().splitlines() if "cannot export" in line]
            assert "rejected 1 spans" in warning and "over quota" in warning, warning

        labels = "cluster.east.namespace.default.operation.StartWorkflowExecution.service_name.frontend"
        wait_for("a counter", lambda: sum(flushed("counters", f"temporal.service_requests.{labels}")) == 3)
        wait_for("a timer", lambda: sum(flushed("timer_counters", f"temporal.service_latency.{labels}")) == 3)
        assert sum(flushed("counters", "temporal.meridian_trace_spans_dropped_total.cluster.east")) == 1
        assert 1 in flushed("gauges", "temporal.numshards_gauge.cluster.east")
        assert not any(flushed("counters", "statsd.bad_lines_seen"))


if __name__ == "__main__":
    run_and_exit(main)
