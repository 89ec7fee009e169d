"""Runs Apache's self-test programs and examples, and decides from their output whether each succeeded.

Usage: programs.py --bootstrap ADDRESS --class-path JARS --work FOLDER CHECK...

Each check gets empty topics and unused group names, and prints a line: `PASSED` or `FAILED` with its name.
"""

import argparse
import collections
import json
import os
import re
import time
import traceback

from bench import TOOLS, Bench, Failed, Forwarder, expect

STREAMS_TESTS = "org.apache.kafka.streams.tests."
EXAMPLES = "org.apache.kafka.streams.examples."
# The seconds without a record after which a topic counts as read. They include the consumer's join, which is slow on a busy machine.
QUIET = 20

CHECKS = {}


def check(program, test, **arguments):
    def register(function):
        CHECKS[f"{program}: {test}"] = function, arguments
        return function
    return register


@check("ClientCompatibilityTest", "all features of a current broker")
def client_compatibility(bench):
    topic = bench.own
    bench.prepare(f"new:{topic}:1", "no:newtopic")
    yes = ["offsets-for-times-supported", "cluster-id-supported", "create-topics-supported",
           "describe-acls-supported", "describe-configs-supported", "idempotent-producer-supported"]
    program = bench.java(TOOLS + "ClientCompatibilityTest", "--topic", topic, "--bootstrap-server", bench.bootstrap,
                         *[word for name in yes for word in ("--" + name, "true")],
                         "--expect-record-too-large-exception", "false", "--num-cluster-nodes", bench.nodes).finish(120, status=None)
    failed = re.search(r"FAILED: .*", program.text())
    expect(not failed, failed and failed.group(0))
    expect("SUCCESS." in program.lines and program.process.returncode == 0, "no SUCCESS: " + program.last())


@check("VerifiableProducer", "acks=all", options=["--acks", "-1"])
@check("VerifiableProducer", "acks=1", options=["--acks", "1"])
@check("VerifiableProducer", "acks=0", options=["--acks", "0"])
@check("VerifiableProducer", "repeating keys and value prefix", options=["--repeating-keys", "5", "--value-prefix", "7"])
@check("VerifiableProducer", "own create time, throttled", options=["--message-create-time", "1000000000000", "--throughput", "200"])
def verifiable_producer(bench, options):
    bench.prepare(f"new:{bench.own}:3")
    program = bench.verifiable_produce(bench.own, 1000, *options)
    seen = collections.Counter(event["partition"] for event in program.events("producer_send_success"))
    if "0" not in options:
        offsets = collections.defaultdict(set)
        for event in program.events("producer_send_success"):
            offsets[event["partition"]].add(event["offset"])
        for partition, had in offsets.items():
            expect(had == set(range(len(had))), f"offsets of partition {partition} are not 0..{len(had) - 1}")
    expect(set(seen) <= {0, 1, 2}, f"partitions {dict(seen)}")
    values = bench.consume(bench.own, 1000)
    prefix = "7." if "--value-prefix" in options else ""
    expect(sorted(values) == sorted(f"{prefix}{n}" for n in range(1000)), f"{len(values)} values read back, not the 1000 sent")


def verifiable_consumer_arguments(bench, group, *more):
    return ["--bootstrap-server", bench.bootstrap, "--topic", bench.own, "--group-id", group, *more]


RANGE = "org.apache.kafka.clients.consumer.RangeAssignor"


@check("VerifiableConsumer", "classic, range", options=["--group-protocol", "classic", "--assignment-strategy", RANGE])
@check("VerifiableConsumer", "classic, round robin", options=["--group-protocol", "classic", "--assignment-strategy", RANGE.replace("Range", "RoundRobin")])
@check("VerifiableConsumer", "classic, sticky", options=["--group-protocol", "classic", "--assignment-strategy", RANGE.replace("Range", "Sticky")])
@check("VerifiableConsumer", "classic, cooperative", options=["--group-protocol", "classic", "--assignment-strategy", RANGE.replace("Range", "CooperativeSticky")])
@check("VerifiableConsumer", "classic, static member", options=["--group-protocol", "classic", "--group-instance-id", "one"])
@check("VerifiableConsumer", "classic, automatic commit", options=["--group-protocol", "classic", "--enable-autocommit"])
@check("VerifiableConsumer", "consumer protocol, uniform", options=["--group-protocol", "consumer", "--group-remote-assignor", "uniform"])
@check("VerifiableConsumer", "consumer protocol, range", options=["--group-protocol", "consumer", "--group-remote-assignor", "range"])
@check("VerifiableConsumer", "consumer protocol, static member", options=["--group-protocol", "consumer", "--group-instance-id", "one"])
def verifiable_consumer(bench, options):
    bench.prepare(f"new:{bench.own}:3")
    bench.verifiable_produce(bench.own, 1000)
    program = bench.java(TOOLS + "VerifiableConsumer", *verifiable_consumer_arguments(bench, bench.own, "--max-messages", 1000, *options)).finish(120)
    read = sum(event["count"] for event in program.events("records_consumed"))
    expect(read == 1000, f"{read} of 1000 records consumed")
    partitions = {part["partition"] for event in program.events("partitions_assigned") for part in event["partitions"]}
    expect(partitions == {0, 1, 2}, f"assigned {sorted(partitions)}, not all three")
    commits = program.events("offsets_committed")
    expect(all(event["success"] for event in commits), f"a commit failed: {[e for e in commits if not e['success']][:1]}")
    if "--enable-autocommit" not in options:
        last = {part["partition"]: part["offset"] for event in commits for part in event["offsets"]}
        expect(sum(last.values()) == 1000, f"committed {last}, not 1000 in all")
    expect(program.events("shutdown_complete"), "no shutdown_complete")


@check("VerifiableConsumer", "classic, two members, one leaves", options=["--group-protocol", "classic"])
@check("VerifiableConsumer", "consumer protocol, two members, one leaves", options=["--group-protocol", "consumer"])
def verifiable_consumer_rebalance(bench, options):
    bench.prepare(f"new:{bench.own}:4")
    arguments = verifiable_consumer_arguments(bench, bench.own, *options)
    members = [bench.java(TOOLS + "VerifiableConsumer", *arguments) for _ in range(2)]

    def owned(program):
        held = set()
        for line in program.lines:
            if not line.startswith("{"):
                continue
            event = json.loads(line)
            parts = {part["partition"] for part in event.get("partitions", []) if "partition" in part}
            if event.get("name") == "partitions_assigned":
                held |= parts
            elif event.get("name") == "partitions_revoked":
                held -= parts
        return held

    wait_until(lambda: len(owned(members[0])) == 2 and len(owned(members[1])) == 2
               and owned(members[0]) | owned(members[1]) == {0, 1, 2, 3}, 90,
               lambda: f"two partitions each: {owned(members[0])} and {owned(members[1])}")
    bench.verifiable_produce(bench.own, 1000)
    read = lambda: sum(event["count"] for member in members for event in member.events("records_consumed"))
    wait_until(lambda: read() == 1000, 60, lambda: f"1000 records read by both: {read()}")
    members[0].terminate()
    expect(members[0].events("shutdown_complete"), "the leaving member printed no shutdown_complete")
    wait_until(lambda: owned(members[1]) == {0, 1, 2, 3}, 90, lambda: f"all partitions with the member that stayed: {owned(members[1])}")
    bench.verifiable_produce(bench.own, 500)
    wait_until(lambda: read() == 1500, 60, lambda: f"1500 records read: {read()}")
    members[1].terminate()


def wait_until(condition, seconds, what):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise Failed(f"not within {seconds} s: {what()}")
        time.sleep(0.2)


@check("VerifiableShareConsumer", "acknowledgement auto", mode="auto")
@check("VerifiableShareConsumer", "acknowledgement sync", mode="sync")
@check("VerifiableShareConsumer", "acknowledgement async", mode="async")
def verifiable_share_consumer(bench, mode):
    bench.prepare(f"new:{bench.own}:3")
    bench.verifiable_produce(bench.own, 1000)
    program = bench.java(TOOLS + "VerifiableShareConsumer", "--bootstrap-server", bench.bootstrap, "--topic", bench.own, "--group-id", bench.own,
                         "--max-messages", 1000, "--acknowledgement-mode", mode, "--offset-reset-strategy", "earliest").finish(180)
    read = sum(event["count"] for event in program.events("records_consumed"))
    expect(read == 1000, f"{read} of 1000 records consumed")
    acks = program.events("offsets_acknowledged")
    expect(all(event["success"] for event in acks), f"an acknowledgement failed: {[e for e in acks if not e['success']][:1]}")
    acked = sum(event["count"] for event in acks)
    expect(acked == 1000, f"{acked} of 1000 records acknowledged")
    expect(program.events("shutdown_complete"), "no shutdown_complete")


@check("VerifiableShareConsumer", "two consumers share one partition")
def verifiable_share_two(bench):
    bench.prepare(f"new:{bench.own}:1")
    arguments = ["--bootstrap-server", bench.bootstrap, "--topic", bench.own, "--group-id", bench.own,
                 "--acknowledgement-mode", "sync", "--offset-reset-strategy", "earliest", "--verbose"]
    members = [bench.java(TOOLS + "VerifiableShareConsumer", *arguments) for _ in range(2)]
    for member in members:
        member.wait_line("startup_complete", 60)
    bench.verifiable_produce(bench.own, 2000, "--throughput", 500)
    acked = lambda: sum(event["count"] for member in members for event in member.events("offsets_acknowledged") if event["success"])
    wait_until(lambda: acked() == 2000, 90, lambda: f"2000 acknowledged by both: {acked()}")
    offsets = [event["offset"] for member in members for event in member.events("record_data")]
    expect(sorted(offsets) == list(range(2000)), f"{len(offsets)} deliveries of {len(set(offsets))} records, not each of 2000 once")
    for member in members:
        member.terminate()


@check("TransactionalMessageCopier", "assigned partition", options=[])
@check("TransactionalMessageCopier", "random aborts", options=["--enable-random-aborts"])
@check("TransactionalMessageCopier", "group mode with group metadata", options=["--group-mode", "--use-group-metadata"])
@check("TransactionalMessageCopier", "group mode, metadata, random aborts", options=["--group-mode", "--use-group-metadata", "--enable-random-aborts"])
def transactional_copier(bench, options):
    source, target = bench.own + "-in", bench.own + "-out"
    bench.prepare(f"new:{source}:1", f"new:{target}:1")
    bench.verifiable_produce(source, 5000)
    program = bench.java(TOOLS + "TransactionalMessageCopier", "--input-topic", source, "--input-partition", 0, "--output-topic", target,
                         "--broker-list", bench.bootstrap, "--consumer-group", bench.own, "--transaction-size", 250,
                         "--transactional-id", bench.own, *options).finish(180)
    end = [json.loads(line) for line in program.lines if line.startswith("{") and "ShutdownComplete" in line]
    expect(end, "no ShutdownComplete")
    expect(end[0]["remaining"] == 0 and end[0]["totalProcessed"] == 5000, f"it says {end[0]}")
    values = bench.consume(target, 5001, seconds=QUIET, committed=True)
    expect(len(values) == 5000, f"{len(values)} committed records, not 5000")
    expect(values == [str(n) for n in range(5000)], "committed records are not the source's, in order")


@check("TransactionalMessageCopier", "a second copier fences the first")
def transactional_copier_fenced(bench):
    source, target = bench.own + "-in", bench.own + "-out"
    bench.prepare(f"new:{source}:1", f"new:{target}:1")
    bench.verifiable_produce(source, 1000)
    def copier():
        return bench.java(TOOLS + "TransactionalMessageCopier", "--input-topic", source, "--input-partition", 0, "--output-topic", target,
                          "--broker-list", bench.bootstrap, "--consumer-group", bench.own, "--transaction-size", 1,
                          "--transactional-id", bench.own)
    first = copier().wait_for(lambda lines: sum("ProcessLoop" in line for line in lines) > 20, 60, "twenty transactions")
    second = copier().finish(240)
    first.finish(60, status=None)
    expect(first.process.returncode == 1, f"the first copier ended with {first.process.returncode}, not 1: {first.last()}")
    expect("ShutdownComplete" in second.text(), "the second copier printed no ShutdownComplete")
    # The second copier reads the committed offset before it fences the first. Whatever the first commits in between
    # is copied twice, on any broker (3 records on Apache Kafka). So only check that no record is missing.
    values = {int(value) for value in bench.consume(target, 100000, seconds=QUIET, committed=True)}
    expect(values == set(range(1000)), f"{len(values)} of 1000 values were committed")


@check("LogCompactionTester", "no compression", options=[])
@check("LogCompactionTester", "gzip, 20 % deletes", options=["--compression-type", "gzip", "--percent-deletes", "20"])
@check("LogCompactionTester", "snappy", options=["--compression-type", "snappy"])
@check("LogCompactionTester", "lz4, level 9", options=["--compression-type", "lz4", "--compression-level", "9"])
@check("LogCompactionTester", "zstd, 3 topics", options=["--compression-type", "zstd", "--topics", "3"])
def log_compaction(bench, options):
    bench.prepare("no:log-cleaner-test-")
    program = bench.java(TOOLS + "LogCompactionTester", "--bootstrap-server", bench.bootstrap, "--messages", 60000, "--duplicates", 10,
                         "--sleep", 5, *options).finish(240)
    expect("Data verification is completed" in program.lines, "not verified: " + program.last())
    reduced = re.search(r"([\d.,]+)% reduction", program.text())
    expect(reduced, "no word of a reduction")


SMOKE_TOPICS = "data echo max min min-suppressed min-raw dif sum sws-raw sws-suppressed cnt avg tagg fk".split()


@check("StreamsSmokeTest", "exactly once, classic protocol, one instance restarted, one killed", guarantee="exactly_once_v2", protocol="classic")
@check("StreamsSmokeTest", "exactly once, streams protocol, one instance restarted, one killed", guarantee="exactly_once_v2", protocol="streams")
@check("StreamsSmokeTest", "at least once, streams protocol, one instance restarted, one killed", guarantee="at_least_once", protocol="streams")
def streams_smoke(bench, guarantee, protocol):
    bench.prepare("no:SmokeTest", "group:SmokeTest", *[f"new:{topic}:5" for topic in SMOKE_TOPICS])
    settings = {"processing.guarantee": guarantee, "group.protocol": protocol, "acceptable.recovery.lag": 9223372036854775807,
                "session.timeout.ms": 10000} if protocol == "classic" else {"processing.guarantee": guarantee, "group.protocol": protocol}
    start = lambda name: bench.java(STREAMS_TESTS + "StreamsSmokeTest", bench.properties(name, **settings), "process")
    clients = [start("a"), start("b")]
    driver = bench.java(STREAMS_TESTS + "StreamsSmokeTest", bench.properties("driver", **settings), "run")
    for client in clients:
        client.wait_line("REBALANCING -> RUNNING", 90)
    driver.wait_line("^.* 5000 records produced", 120)
    clients[0].terminate(90)
    expect("SMOKE-TEST-CLIENT-CLOSED" in clients[0].text(), "the first instance did not close: " + clients[0].last())
    clients.append(start("a").wait_line("REBALANCING -> RUNNING", 90))
    # The other instance dies without closing its transaction.
    clients[1].kill()
    clients.append(start("b").wait_line("REBALANCING -> RUNNING", 90))
    driver.finish(600)
    expect("ALL-RECORDS-DELIVERED" in driver.lines, "records are missing: " + (re.search(r".*LESS-THAN.*|missedRecords.*", driver.text()) or [driver.last()])[0])
    expect("SUCCESS" in driver.lines, "no SUCCESS: " + (re.search(r"fail: .*", driver.text()) or [driver.last()])[0])
    if guarantee == "exactly_once_v2":
        expect("PROCESSED-MORE-THAN-GENERATED" not in driver.lines, "records were processed twice under exactly once")
    for client in clients[2:]:
        client.terminate(90)
        expect("SMOKE-TEST-CLIENT-CLOSED" in client.text(), "an instance did not close: " + client.last())
    exceptions = [line for client in clients for line in client.lines if "CLIENT-EXCEPTION" in line]
    expect(not exceptions, f"an instance met an exception: {exceptions[:1]}")


@check("StreamsSmokeTest", "close-deadlock-test")
def streams_deadlock(bench):
    bench.prepare("new:source:1", "no:shouldNotDeadlock", "group:shouldNotDeadlock")
    program = bench.java(STREAMS_TESTS + "StreamsSmokeTest", bench.properties("p", **{"processing.guarantee": "at_least_once"}), "close-deadlock-test")
    program.wait_line("command=close-deadlock-test", 60)
    time.sleep(5)
    program.terminate(60)  # it exits by itself once its stream thread dies, and must never hang


RELATIONAL = ["in-article", "in-comment", "out-augmented-article", "out-augmented-comment"]


@check("RelationalSmokeTest", "exactly once, classic protocol", guarantee="exactly_once_v2", protocol="classic")
@check("RelationalSmokeTest", "at least once, streams protocol", guarantee="at_least_once", protocol="streams")
def relational_smoke(bench, guarantee, protocol):
    bench.prepare("no:StreamsRelationalSmokeTest", "no:in-", "no:out-augmented", *[f"new:{topic}:5" for topic in RELATIONAL])
    main = STREAMS_TESTS + "RelationalSmokeTest"
    app = lambda node: bench.java(main, "application", bench.bootstrap, node, guarantee, protocol, f"{bench.folder}/state-{node}")
    apps = [app(1), app(2)]
    for one in apps:
        one.wait_line("Streams has started", 120)
    driver = bench.java(main, "driver", bench.bootstrap).finish(780)
    expect("Smoke test complete: passed" in driver.text(), "not passed: " + driver.last())
    for one in apps:
        one.terminate(60)


@check("BrokerCompatibilityTest", "at least once", guarantee="at_least_once")
@check("BrokerCompatibilityTest", "exactly once", guarantee="exactly_once_v2")
def broker_compatibility(bench, guarantee):
    bench.prepare("no:kafka-streams-system-test-broker-compatibility", "new:brokerCompatibilitySourceTopic:1", "new:brokerCompatibilitySinkTopic:1",
                  "group:kafka-streams-system-test-broker-compatibility", "group:broker-compatibility-consumer")
    program = bench.java(STREAMS_TESTS + "BrokerCompatibilityTest", bench.properties("p"), guarantee).finish(120)
    expect("close Kafka Streams" in program.lines, "no result: " + program.last())
    expect("FATAL" not in program.text() and "Non-Streams exception" not in program.text(), (re.search(r"FATAL.*|Non-Streams.*", program.text()) or [""])[0])


@check("StaticMemberTestClient", "three instances, each restarted without a rebalance")
def static_members(bench):
    bench.prepare(f"new:{bench.own}:3", "no:StaticMemberTestClient", "group:StaticMemberTestClient")
    def start(name):
        return bench.java(STREAMS_TESTS + "StaticMemberTestClient", bench.properties(
            name, **{"group.instance.id": name, "input.topic": bench.own, "session.timeout.ms": 60000, "group.protocol": "classic"}))
    members = {name: start(name) for name in ("one", "two", "three")}
    for member in members.values():
        member.wait_line("REBALANCING -> RUNNING", 90)
    wait_until(lambda: all(rebalances_quiet(m) for m in members.values()), 60, lambda: "the group comes to rest")
    bench.produce(bench.own, [f"k{n}:v{n}" for n in range(60)], ":")
    done = lambda: sum(line.startswith("PROCESSED") for m in list(members.values()) for line in m.lines)
    wait_until(lambda: done() == 60, 60, lambda: f"60 records processed: {done()}")
    for name in list(members):
        others = [m for other, m in members.items() if other != name]
        before = [m.text().count("REBALANCING -> RUNNING") for m in others]
        members[name].terminate(60)
        expect("Static membership test closed" in members[name].text(), f"{name} did not close")
        members[name] = start(name).wait_line("REBALANCING -> RUNNING", 90)
        time.sleep(2)
        after = [m.text().count("REBALANCING -> RUNNING") for m in others]
        expect(after == before, f"the restart of {name} made others rebalance: {before} -> {after}")
    for member in members.values():
        member.terminate(60)


def rebalances_quiet(program, seconds=3):
    before = program.text().count("->")
    time.sleep(seconds / 3)
    return program.text().count("->") == before


@check("StreamsNamedRepartitionTest", "topology changed under a running group")
def named_repartition(bench):
    source, target = bench.own + "-in", bench.own + "-out"
    bench.prepare(f"new:{source}:2", f"new:{target}:2", "no:StreamsNamedRepartitionTest", "group:StreamsNamedRepartitionTest")
    def start(name, added):
        return bench.java(STREAMS_TESTS + "StreamsNamedRepartitionTest", bench.properties(
            name, **{"input.topic": source, "aggregation.topic": target, "add.operations": added}))
    members = [start("a", "false"), start("b", "false")]
    for member in members:
        member.wait_line("REBALANCING -> RUNNING", 90)
    bench.produce(source, [f"k:{n}" for n in range(100)], ":")
    done = lambda: sum(line.startswith("AGGREGATED") for m in members for line in m.lines)
    wait_until(lambda: done() == 100, 60, lambda: f"100 aggregates: {done()}")
    for n, name in enumerate("ab"):
        members[n].terminate(60)
        expect("Streams Stopped" in members[n].text(), f"{name} did not stop")
        members[n] = start(name, "true").wait_line("UPDATED Topology", 90)
    for member in members:
        member.terminate(60)


WORDS = ["all streams lead to kafka", "hello kafka streams", "join kafka summit"]
COUNTS = {"all": 1, "streams": 2, "lead": 1, "to": 1, "kafka": 3, "hello": 1, "join": 1, "summit": 1}


@check("WordCountDemo", "classic protocol", protocol="classic")
@check("WordCountDemo", "streams protocol", protocol="streams")
def word_count(bench, protocol):
    bench.prepare("new:streams-plaintext-input:1", "new:streams-wordcount-output:1:cleanup.policy=compact", "no:" + bench.own)
    app = bench.java(EXAMPLES + "wordcount.WordCountDemo", bench.properties("p", **{"application.id": bench.own, "group.protocol": protocol}))
    bench.produce("streams-plaintext-input", WORDS)
    rows = bench.consume("streams-wordcount-output", 11, keys=True, value="Long")
    expect(len(rows) == 11, f"{len(rows)} of 11 updates: {rows}")
    expect({row.split("\t")[0]: int(row.split("\t")[1]) for row in rows} == COUNTS, f"wrong counts: {rows}")
    app.terminate(60)


@check("WordCountProcessorDemo", "counts at the end", main="WordCountProcessorDemo")
@check("WordCountTransformerDemo", "counts at the end", main="WordCountTransformerDemo")
def word_count_processor(bench, main):
    bench.prepare("new:streams-plaintext-input:1", "new:streams-wordcount-processor-output:1", "no:" + bench.own)
    app = bench.java(EXAMPLES + "wordcount." + main, bench.properties("p", **{"application.id": bench.own}))
    bench.produce("streams-plaintext-input", WORDS)
    app.wait_line(r"^\[kafka, \d+\]", 60)
    # Punctuation follows stream time, so the demo prints the full counts only after a later record arrives.
    end = time.monotonic() + 60
    while not all(f"[{word}, {count}]" in app.lines for word, count in COUNTS.items()):
        expect(time.monotonic() < end, "the full counts were not printed: " + app.last())
        time.sleep(1.5)
        bench.produce("streams-plaintext-input", ["tick"])
    app.terminate(60)
    rows = bench.consume("streams-wordcount-processor-output", 500, seconds=QUIET, keys=True)
    expect(all(f"{word}\t{count}" in rows for word, count in COUNTS.items()), f"the output lacks counts: {rows[-10:]}")


# The remaining programs only know localhost:9092. A forwarder on that port handles their bootstrap connection.


@check("PipeDemo", "copies a topic", port=True)
def pipe(bench, port):
    bench.prepare("new:streams-plaintext-input:1", "new:streams-pipe-output:1", "group:streams-pipe")
    app = bench.java(EXAMPLES + "pipe.PipeDemo")
    bench.produce("streams-plaintext-input", WORDS)
    rows = bench.consume("streams-pipe-output", 3)
    expect(rows == WORDS, f"got {rows}")
    app.terminate(60)


@check("TemperatureDemo", "maximum of a window", port=True)
def temperature(bench, port):
    bench.prepare("new:iot-temperature:1", "new:iot-temperature-max:1", "no:streams-temperature", "group:streams-temperature")
    app = bench.java(EXAMPLES + "temperature.TemperatureDemo")
    bench.produce("iot-temperature", ["10", "25", "31", "5"])
    bench.consume("iot-temperature-max", 2)
    app.terminate(60)
    # The last value repeats the maximum, unless a new window has begun.
    rows = bench.consume("iot-temperature-max", 9, seconds=QUIET)
    expect(rows in (["25", "31"], ["25", "31", "31"]), f"got {rows}")


def page_view_input(bench, typed):
    """Writes a profile for alice (europe), then one page view each by alice and by bob, who has no profile.

    The demos do a left join and count each view in 604,800 windows. So Apache Kafka's output starts with 604,800
    records for "europe", and bob's "UNKNOWN" only follows after them. The checks read the first 100 records.
    """
    pv = {"_t": "pv"} if typed else {}
    up = {"_t": "up"} if typed else {}
    now = int(time.time() * 1000)
    bench.produce("streams-userprofile-input", ["alice|" + json.dumps({**up, "region": "europe", "timestamp": now - 5000})], "|")
    bench.produce("streams-pageview-input", [
        "alice|" + json.dumps({**pv, "user": "alice", "page": "index", "timestamp": now}),
        "bob|" + json.dumps({**pv, "user": "bob", "page": "index", "timestamp": now})], "|")


@check("PageViewTypedDemo", "join and count by region", port=True)
def page_view_typed(bench, port):
    bench.prepare("new:streams-pageview-input:1", "new:streams-userprofile-input:1", "new:streams-pageviewstats-typed-output:1",
                  "no:streams-pageview-typed", "group:streams-pageview-typed")
    page_view_input(bench, True)
    app = bench.java(EXAMPLES + "pageview.PageViewTypedDemo")
    rows = [json.loads(row) for row in bench.consume("streams-pageviewstats-typed-output", 100)]
    app.kill()  # a normal stop waits until all windows are updated
    expect({row["region"] for row in rows} == {"europe"} and all(row["count"] == 1 for row in rows), f"got {rows[:3]}")


@check("PageViewUntypedDemo", "join and count by region, ends by itself", port=True)
def page_view_untyped(bench, port):
    bench.prepare("new:streams-pageview-input:1", "new:streams-userprofile-input:1", "new:streams-pageviewstats-untyped-output:1",
                  "no:streams-pageview-untyped", "group:streams-pageview-untyped")
    page_view_input(bench, False)
    # The demo runs for five seconds. On a slow machine, the next start continues where the last one stopped.
    rows = []
    for _ in range(4):
        bench.java(EXAMPLES + "pageview.PageViewUntypedDemo").finish(300)
        rows = bench.consume("streams-pageviewstats-untyped-output", 100, seconds=QUIET, keys=True)
        if len(rows) == 100:
            break
    regions = {json.loads(row.split("\t")[0])["region"] for row in rows}
    expect(regions == {"europe"}, f"{len(rows)} rows of regions {regions}")
    expect(all(json.loads(row.split("\t")[1])["count"] == 1 for row in rows), f"got {rows[:3]}")


@check("KafkaConsumerProducerDemo", "asynchronous", options=["10000"], port=True)
@check("KafkaConsumerProducerDemo", "synchronous", options=["1000", "sync"], port=True)
def consumer_producer_demo(bench, options, port):
    bench.prepare("group:my-group")
    program = bench.java("kafka.examples.KafkaConsumerProducerDemo", *options).finish(360)
    expect(f"producer - Sent {options[0]} records" in program.lines, "not all sent: " + program.last())
    expect(f"consumer - Fetched {options[0]} records" in program.lines, "not all fetched: " + program.last())


@check("KafkaExactlyOnceDemo", "6 partitions, 3 instances, 10000 records", port=True)
def exactly_once_demo(bench, port):
    bench.prepare("group:check-group", "group:processor-0", "group:my-group")
    program = bench.java("kafka.examples.KafkaExactlyOnceDemo", 6, 3, 10000).finish(400)
    processed = sum(map(int, re.findall(r"processor-\d+ - Processed (\d+) records", program.text())))
    expect("producer - Sent 10000 records" in program.lines, "not all sent: " + program.last())
    expect(processed == 10000, f"{processed} of 10000 processed")
    expect("consumer - Fetched 10000 records" in program.lines, "not all fetched: " + program.last())


@check("TransactionalClientDemo", "word count in transactions", port=True)
def transactional_demo(bench, port):
    bench.prepare("new:input:1", "new:output:1", "group:my-group-id")
    program = bench.java("kafka.examples.TransactionalClientDemo").wait_line("Producer initialized with transactions", 60)
    # It reads from the end of the topic, so it must own its partition before we send anything.
    program.wait_line(r"Polling records from Kafka", 30)
    end = time.monotonic() + 90
    while "Transaction committed successfully" not in program.text():
        expect(time.monotonic() < end, "nothing committed: " + program.last())
        bench.produce("input", ["a b a"])
        time.sleep(1)
    rows = bench.consume("output", 2, committed=True, keys=True)
    program.terminate(90)
    expect(not re.search("Exception", program.text().split("Shutdown signal")[0]), (re.search(r".*Exception.*", program.text()) or [""])[0])
    expect({row.split("\t")[0] for row in rows} == {"a", "b"}, f"got {rows}")


def judge(options, name):
    """Runs a check. Returns why it failed, or nothing."""
    function, arguments = CHECKS[name]
    bench = Bench(options, name)
    forwarder = None
    try:
        if arguments.get("port"):
            forwarder = Forwarder(options.bootstrap)
        function(bench, **arguments)
        return None
    except Failed as reason:
        return str(reason)
    except Exception as error:
        traceback.print_exc()
        return f"the check itself failed: {error!r}"
    finally:
        bench.close()
        if forwarder:
            forwarder.close()


def main():
    parser = argparse.ArgumentParser()
    for name in ("bootstrap", "class-path", "work"):
        parser.add_argument("--" + name, required=True)
    parser.add_argument("checks", nargs="+", metavar="CHECK")
    options = parser.parse_args()
    # In the order of this file: some programs use the same topics.
    for name in [name for name in CHECKS if name in options.checks]:
        start = time.monotonic()
        failure = judge(options, name)
        print(f"FAILED {name}" if failure else f"PASSED {name}", flush=True)
        print(f"  {time.monotonic() - start:.1f} s {failure or ''}", flush=True)


if __name__ == "__main__":
    main()
