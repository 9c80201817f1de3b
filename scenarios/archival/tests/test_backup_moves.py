"""An armed pair on PostgreSQL moves its namespace four times under load, and rotates the backup's key. The bucket has object
lock, and the clusters may not delete. Every sampled time must restore what the client has recorded."""

import asyncio
import base64
import hmac
import itertools
import json
import os
import secrets
import zlib
from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import botocore.session
from temporalio.api.common.v1 import Payloads, WorkflowExecution, WorkflowType
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice import v1 as api
from temporalio.converter import PayloadConverter
from temporalio.service import RPCError, RPCStatusCode

from scenarios.archival.tests import orders
from scenarios.harness.pair import Pair
from scenarios.harness.postgres import postgres_server
from scenarios.harness.process import command, output_of
from scenarios.harness.wait import until
from scenarios.harness.witness import Witness

BUCKET = "locked"
URI = f"s3://{BUCKET}/orders"
# Every payload and workflow id contains it.
SECRET = "confidential"
WRITERS = 2
SIGNALS_BEFORE_DELETION = 16
WRITE_EVERY = 0.4
# A standby can continue a chain once it has followed the backup for about 20 s.
FOLLOW_SECONDS = 25
SECONDS_BETWEEN_MOVES = 12
SAMPLE_EVERY = timedelta(seconds=10)
# Seconds from the request of a move, and from its end.
OFFSETS_FROM_REQUEST = [-1, 0, 0.1, 0.3]
OFFSETS_FROM_END = [-0.3, 0, 0.5, 2]
# A restore can have a removed run until the backup has read the removal.
BACKUP_LAG = timedelta(seconds=30)
# Restores take times in milliseconds.
PRECISION = timedelta(milliseconds=1)
NEVER = datetime.max.replace(tzinfo=UTC)
ENVELOPE_BYTES = 44
KEY_ID_BYTES = 8


@dataclass
class Write:
    """It took effect between the two times."""

    requested: datetime = NEVER
    acknowledged: datetime = NEVER

    def is_certain(self, time):
        return self.acknowledged <= time - PRECISION

    def is_possible(self, time):
        return self.requested <= time + PRECISION


@dataclass
class Record:
    """The writes of the start and of the signals are keyed by their payloads, in order."""

    writes: dict = field(default_factory=dict)
    deletion: Write = field(default_factory=Write)
    # When the client saw that the run was gone. A deletion is acknowledged before it is carried out.
    removed: datetime = NEVER


class Load:
    """Starts, signals and deletes workflows. A failed request is repeated in the other cluster, with the same request id."""

    def __init__(self, clients):
        self.clients = clients
        self.records = {}
        self.removals = []
        self.is_stopping = False

    async def run(self):
        await asyncio.gather(*(self.write_workflows(writer) for writer in range(WRITERS)))

    async def write_workflows(self, writer):
        for number in itertools.count():
            workflow_id = f"{SECRET}-{writer}-{number}"
            record = self.records[workflow_id] = Record()
            execution = WorkflowExecution(workflow_id=workflow_id)
            # The lengths differ, so that the writers delete at different times.
            for index in range(SIGNALS_BEFORE_DELETION + 5 * writer):
                if self.is_stopping:
                    return
                text = f"{workflow_id}-{index}"
                write = record.writes[text] = Write()
                payloads = Payloads(payloads=PayloadConverter.default.to_payloads([text]))
                common = {"namespace": "orders", "request_id": text, "input": payloads}
                if index == 0:
                    kind, queue = WorkflowType(name="Order"), TaskQueue(name=orders.QUEUE)
                    request = api.StartWorkflowExecutionRequest(workflow_id=workflow_id, workflow_type=kind, task_queue=queue, **common)
                    await self.send(write, "start_workflow_execution", request)
                else:
                    request = api.SignalWorkflowExecutionRequest(workflow_execution=execution, signal_name="add", **common)
                    await self.send(write, "signal_workflow_execution", request)
                await asyncio.sleep(WRITE_EVERY)
            if number % 2 == writer % 2:
                request = api.DeleteWorkflowExecutionRequest(namespace="orders", workflow_execution=execution)
                await self.send(record.deletion, "delete_workflow_execution", request)
                self.removals.append(asyncio.create_task(self.record_removal(workflow_id)))

    async def record_removal(self, workflow_id):
        clients = itertools.cycle(self.clients)
        request = api.DescribeWorkflowExecutionRequest(namespace="orders", execution=WorkflowExecution(workflow_id=workflow_id))

        async def is_removed():
            try:
                await next(clients).workflow_service.describe_workflow_execution(request, timeout=timedelta(seconds=2))
            except RPCError as error:
                return error.status == RPCStatusCode.NOT_FOUND
            return False

        await until(f"{workflow_id} is removed", is_removed, every=1)
        self.records[workflow_id].removed = orders.now()

    async def send(self, write, method, request):
        clients = itertools.cycle(self.clients)

        async def is_acknowledged():
            try:
                await getattr(next(clients).workflow_service, method)(request, timeout=timedelta(seconds=5))
            except RPCError as error:
                # An earlier attempt can have deleted the run.
                if (method, error.status) != ("delete_workflow_execution", RPCStatusCode.NOT_FOUND):
                    raise
            return True

        write.requested = orders.now()
        await until(f"{method} succeeds", is_acknowledged, every=0.05, retry_on=(RPCError,))
        write.acknowledged = orders.now()


async def run(rig):
    await rig.start_minio()
    create_locked_bucket(rig)
    key_file = rig.folder / "backup.keys"
    old_key, new_key = secrets.token_bytes(32), secrets.token_bytes(32)
    write_keys(key_file, old_key)
    pair = await start_armed_pair(rig, key_file)
    # It is active again after the fourth move.
    west = pair.active

    enabled = await west.run_cli(f"namespace backup enable -n orders --to {URI}")
    assert "forbids deleting" in output_of(enabled) + enabled.stderr, enabled
    await west.retry_cli(f"namespace restore --from {URI} --dry-run")
    began = orders.now()
    load = Load([await orders.connect(cluster, "orders") for cluster in pair])
    writing = asyncio.create_task(load.run())

    await asyncio.sleep(FOLLOW_SECONDS)
    moves = [await switch_over(pair)]
    write_keys(key_file, old_key, new_key)
    moves.append(await switch_over(pair))
    write_keys(key_file, new_key, old_key)
    moves.append(await switch_over(pair))
    moves.append(await take_over(pair))
    load.is_stopping = True
    await writing
    ended = orders.now()
    await orders.until_restorable(west, URI, ended)

    await check_storage(rig, key_file, old_key, new_key)
    times = sample_times(began, ended, moves, load.records)
    for batch in range(0, len(times), 8):
        await asyncio.gather(*(check_restore(west, time, load.records) for time in times[batch : batch + 8]))
    await asyncio.gather(*load.removals)
    writes = sum(len(record.writes) for record in load.records.values())
    print(f"{len(times)} restores across {(ended - began).seconds} s match the record of {writes} writes")


def create_locked_bucket(rig):
    rig.s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}}
    rig.s3.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=lock)


def environment_with(rig, *actions):
    """Returns an environment whose credentials, from MinIO's token service, allow only these actions."""
    keys = {"aws_access_key_id": os.environ["MINIO_ROOT_USER"], "aws_secret_access_key": os.environ["MINIO_ROOT_PASSWORD"]}
    sts = botocore.session.get_session().create_client("sts", region_name="us-east-1", endpoint_url=rig.s3.meta.endpoint_url, **keys)
    statement = {"Effect": "Allow", "Action": actions, "Resource": [f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*"]}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    credentials = sts.assume_role(RoleArn="arn:minio:iam:::role/unused", RoleSessionName="backup", Policy=policy)["Credentials"]
    return os.environ | {
        "AWS_ACCESS_KEY_ID": credentials["AccessKeyId"],
        "AWS_SECRET_ACCESS_KEY": credentials["SecretAccessKey"],
        "AWS_SESSION_TOKEN": credentials["SessionToken"],
    }


def write_keys(path, *keys):
    """Replaces the file atomically, because the servers read it for each object."""
    draft = path.with_suffix(".new")
    draft.write_bytes(b"".join(base64.b64encode(key) + b"\n" for key in keys))
    draft.replace(path)


def key_id(key):
    return hmac.digest(key, b"meridian backup key id", "sha256")[:KEY_ID_BYTES].hex()


async def start_armed_pair(rig, key_file):
    postgres = rig.stack.enter_context(postgres_server(rig.folder, rig.port + 52))
    witness = Witness(rig.binary, rig.folder, rig.port + 53, "--no-tls --data witness.db")
    witness.start()
    rig.stack.callback(witness.kill)
    pair = Pair(*(rig.cluster(name, datastore=postgres.create(name)) for name in ("west", "east")))
    for cluster in pair:
        cluster.server_environment = environment_with(rig, "s3:PutObject", "s3:GetObject", "s3:ListBucket")
        cluster.write_settings({"system.witnessAddress": witness.address, "system.backupKeyFile": str(key_file)})
        await cluster.schema("setup")
    await pair.start()
    await pair.connect_clusters()
    await pair.register("orders", retry=True)
    await pair.active.retry_cli("namespace update -n orders --durability sync")
    await pair.active.retry_cli("auto enable -n orders")
    return pair


async def switch_over(pair):
    """Returns when the move was requested and when it had ended, once the load has continued for a while."""
    requested = orders.now()
    await pair.active.cli(f"namespace switchover -n orders --to {pair.standby.name}")
    return await finish_move(pair, requested)


async def take_over(pair):
    """Like `switch_over`, but kills the active cluster."""
    for cluster in pair:
        await cluster.retry_cli("auto status -n orders")
    requested = orders.now()
    pair.active.kill()

    async def has_taken_over():
        [namespace] = json.loads((await pair.standby.run_cli("status -n orders")).stdout)["namespaces"]
        return namespace["active"] == pair.standby.name

    await until("the standby takes over", has_taken_over)
    return await finish_move(pair, requested)


async def finish_move(pair, requested):
    ended = orders.now()
    pair.active, pair.standby = pair.standby, pair.active
    await asyncio.sleep(SECONDS_BETWEEN_MOVES)
    return requested, ended


async def check_storage(rig, key_file, old_key, new_key):
    reader = environment_with(rig, "s3:GetObject", "s3:ListBucket")

    async def inspect(action, *options):
        line = ["namespace", "backup", action, "--from", URI, "--endpoint", rig.s3.meta.endpoint_url, "--output", "json"]
        return await command(rig.binary, *line, *options, env=reader)

    key_ids = {key_id(old_key), key_id(new_key)}
    for action in ("info", "verify"):
        report = json.loads(output_of(await inspect(action, "--key-file", key_file)))
        assert report["is_intact"] and report["gaps"] == [] and set(report["key_ids"]) == key_ids, report
        # Each chain begins with a base.
        assert [base["is_partial"] for base in report["bases"]] == [False], report
    assert report["segments_read"] >= report["bases"][0]["segments"] > 0, report

    only_new = rig.folder / "only-new.keys"
    write_keys(only_new, new_key)
    for options, missing in [([], new_key), (["--key-file", only_new], old_key)]:
        result = await inspect("verify", *options)
        assert result.returncode == 1 and key_id(missing) in result.stdout + result.stderr, result

    pages = list(rig.s3.get_paginator("list_object_versions").paginate(Bucket=BUCKET))
    assert not any(page.get("DeleteMarkers") for page in pages)
    encrypted = Counter()
    for version in (version for page in pages for version in page["Versions"]):
        name = version["Key"]
        stored = rig.s3.get_object(Bucket=BUCKET, Key=name, VersionId=version["VersionId"])
        data = stored["Body"].read()
        assert stored["ObjectLockMode"] == "COMPLIANCE", name
        assert not any(SECRET.encode() in text for text in (name.encode(), data, *gzip_streams(data))), name
        if name.endswith((".runs", ".keys", ".manifest")):
            assert version["IsLatest"], f"{name} was replaced"
            encrypted[data[ENVELOPE_BYTES : ENVELOPE_BYTES + KEY_ID_BYTES].hex()] += 1
    assert set(encrypted) == key_ids, encrypted


def gzip_streams(data):
    """Yields the content of each gzip stream that begins anywhere in `data`."""
    for start in range(len(data)):
        if data.startswith(b"\x1f\x8b", start):
            try:
                yield zlib.decompressobj(wbits=31).decompress(data[start:])
            except zlib.error:
                continue


def sample_times(began, ended, moves, records):
    times = [began + SAMPLE_EVERY * n for n in range((ended - began) // SAMPLE_EVERY + 1)] + [ended]
    for requested, finished in moves:
        times += [requested + timedelta(seconds=offset) for offset in OFFSETS_FROM_REQUEST]
        times += [finished + timedelta(seconds=offset) for offset in OFFSETS_FROM_END]
        times.append(requested + (finished - requested) / 2)
    deletions = [record.deletion.requested for record in records.values() if record.deletion.requested != NEVER]
    assert len(deletions) > len(moves), deletions
    times += [time - 5 * PRECISION for time in deletions]
    return sorted({time.replace(microsecond=time.microsecond // 1000 * 1000) for time in times})


async def check_restore(cluster, time, records):
    namespace = f"restored-{time:%H%M%S-%f}"
    report = await cluster.cli(f"namespace restore --from {URI} --at {orders.flag(time)} --as {namespace}")
    assert (report["state"], report["incomplete_runs"]) == ("paused", 0), report
    client = await orders.connect(cluster, namespace)
    found = 0
    for workflow_id, record in records.items():
        events = await events_or_none(client, workflow_id)
        context = (orders.flag(time), workflow_id, record)
        found += events is not None
        is_deleting = record.deletion.is_possible(time)
        if record.removed <= time - BACKUP_LAG:
            assert events is None, context
        if events is None and is_deleting:
            continue
        restored = payloads_of(events or [])
        certain = [text for text, write in record.writes.items() if write.is_certain(time)]
        possible = [text for text, write in record.writes.items() if write.is_possible(time)]
        assert len(certain) <= len(restored) and restored == possible[: len(restored)], (restored, *context)
        is_terminated = any(event.HasField("workflow_execution_terminated_event_attributes") for event in events or [])
        assert record.deletion.is_certain(time) <= is_terminated <= is_deleting, context
    assert report["open_runs"] + report["closed_runs"] == found, report


async def events_or_none(client, workflow_id):
    try:
        return await orders.events_of(client, workflow_id)
    except RPCError as error:
        assert error.status == RPCStatusCode.NOT_FOUND, error
        return None


def payloads_of(events):
    attributes = [getattr(event, event.WhichOneof("attributes")) for event in events]
    return [json.loads(it.input.payloads[0].data) for it in attributes if hasattr(it, "input")]
