# The rules that are on by default. docs/runbook.md explains each.
rules:
  - name: cluster-unreachable
    metric: cluster_up
    below: 1
    for: 30s
    severity: critical
    summary: "The cluster doesn't respond."
    remedy: "Check that the nodes run, then try `mainstem doctor`"

  - name: quorum-lost
    metric: quorum_up
    below: 1
    for: 30s
    severity: critical
    summary: "The quorum has no leader that this node can reach, so no partition can fail over and no topic can change."
    remedy: "Start or reconnect a majority of the nodes: `mainstem cluster`"

  - name: node-down
    metric: node_up
    below: 1
    for: 2m
    severity: critical
    summary: "Node {subject} is down."
    remedy: "Start it, or read its log if it runs. See the other nodes: `mainstem cluster`"

  - name: node-sick
    metric: node_sick
    above: 0
    for: 30s
    severity: critical
    summary: "Node {subject} is demoted: its disk is slow or full, its clock is wrong, or other nodes can't reach it."
    remedy: "Fix the cause, and the node recovers by itself. To see the cause: `mainstem status`"

  - name: backup-late
    metric: backup_late
    above: 0
    for: 30s
    severity: critical
    summary: "The backup is late. A restore would lose more than usual, and tiered topics can't free their disks."
    remedy: "See its time and the cause: `mainstem backup status`"

  - name: backup-failing
    metric: backup_failing
    above: 0
    for: 5m
    severity: warning
    summary: "The backup fails."
    remedy: "See the cause: `mainstem backup status`"

  - name: backup-damaged
    metric: backup_damaged
    above: 0
    for: 30s
    severity: critical
    summary: "The bucket has lost objects of the backup."
    remedy: "Find what deletes them, such as a lifecycle rule. See which: `mainstem backup status`"

  - name: mirror-lagging
    metric: mirror_lag
    above: 60
    for: 1m
    severity: warning
    summary: "A mirror is more than a minute behind its source. A failover would lose that much."
    remedy: "See which, and why: `mainstem mirror status`"

  - name: mirror-failing
    metric: mirror_failing
    above: 0
    for: 1m
    severity: warning
    summary: "A mirror can't copy records, properties, groups, schemas or ACLs."
    remedy: "See the cause: `mainstem mirror status`"

  - name: mirror-stopped
    metric: mirror_stopped
    above: 0
    severity: critical
    summary: "A mirrored partition has stopped, because its source no longer continues it."
    remedy: "Decide which copy is right. See the cause: `mainstem mirror status`"

  - name: mirror-split
    metric: mirror_split
    above: 0
    severity: critical
    summary: "The source has records that a promoted topic lacks."
    remedy: "Move the producer, and send those records again. See their offsets: `mainstem mirror status`"

  - name: part-unreadable
    metric: part_up
    below: 1
    for: 2m
    severity: warning
    summary: "The monitor can't read the {subject}, so it misses their problems."
    remedy: "Find the cause: `mainstem doctor`"

  - name: partitions-offline
    metric: offline_partitions
    above: 0
    for: 30s
    severity: critical
    summary: "Topic {subject} has no leader for {value} of its partitions."
    remedy: "Start the nodes that hold them. If their disks are lost, set `unclean.leader.election.enable=true` to accept the loss. See which: `mainstem topic describe {subject}`"

  - name: partitions-under-min-isr
    metric: under_min_isr
    above: 0
    for: 1m
    severity: critical
    summary: "Topic {subject} has too few replicas in sync in {value} of its partitions, so they refuse acks=all."
    remedy: "Start the nodes that hold them: `mainstem topic describe {subject}`"

  - name: partitions-under-replicated
    metric: under_replicated
    above: 0
    for: 5m
    severity: warning
    summary: "Topic {subject} has replicas out of sync in {value} of its partitions."
    remedy: "Find the slow or stopped node: `mainstem topic describe {subject}`"

  - name: writes-refused
    metric: disk_free_bytes
    below: 1
    severity: critical
    summary: "Node {subject} refuses writes, because its disk is full."
    remedy: "Add space, or delete a topic or shorten its retention. Writes go on without a restart. Find the largest: `mainstem topic list`"

  - name: disk-filling
    metric: disk_used
    above: 85%
    for: 5m
    severity: warning
    summary: "The disk of node {subject} is {value} full."
    remedy: "Add space, or lower the retention of the largest topics: `mainstem topic list`"

  - name: disk-full
    metric: disk_used
    above: 95%
    for: 30s
    severity: critical
    summary: "Node {subject} has little or no room for writes: its disk is {value} full."
    remedy: "Free space now, or lower the retention of the largest topics: `mainstem topic list`"

  - name: group-behind
    metric: behind_seconds
    # The next version of a view is behind during its backfill, while the old one serves.
    except: ["mainstem.*.next"]
    above: 5m
    for: 2m
    severity: warning
    summary: "Group {subject} is {value} behind."
    remedy: "Start or add consumers, or find the slow partition: `mainstem group describe {subject}`"

  - name: retention-danger
    metric: lost_in_seconds
    below: 6h
    for: 1m
    severity: critical
    summary: "Retention overtakes group {subject} in {value}."
    remedy: "Raise retention.ms of its topics, then speed it up: `mainstem group describe {subject}`"

  - name: topic-stale
    metric: idle_seconds
    above: 5m
    regular_only: true
    except: ["_*"]
    severity: warning
    summary: "Topic {subject} was busy, but has had no record for {value}."
    remedy: "Check its producers."

  - name: request-errors
    metric: request_errors
    above: 1/s
    for: 5m
    severity: warning
    summary: "Requests fail at {value}."
    remedy: "Look up the error codes in /metrics, and read the node's log."

  - name: contract-violations
    metric: violations
    above: 0
    severity: warning
    summary: "Producers violate the contract of {subject} at {value}."
    remedy: "Fix the producer, or register its new schema."

  - name: contract-letters-waiting
    metric: contract_letters_waiting
    above: 0
    severity: warning
    summary: "Topic {subject} lacks records: {value} of its dead letters wait."
    remedy: "Fix their cause, then run `mainstem redrive {subject}`. Or give them up with --dismiss."

  - name: job-down
    metric: job_up
    below: 1
    for: 1m
    severity: critical
    summary: "Job {subject} isn't running."
    remedy: "Read its error: `mainstem sql -e 'SHOW JOBS'`"

  - name: job-holds-input
    metric: job_held_bytes
    above: 1GiB
    severity: warning
    summary: "Job {subject} keeps {value} of expired input on disk, because it hasn't read it."
    remedy: "Resume, repair or drop it, or it loses that input before the disk is full: `mainstem sql -e 'SHOW JOBS'`"

  - name: job-dead-letters
    metric: job_dead_letters
    above: 0
    severity: warning
    summary: "Job {subject} writes dead letters at {value}."
    remedy: "Fix their cause. By default, you find them with `mainstem consume dlq.{subject} --last 10`"

  - name: job-letters-waiting
    metric: job_letters_waiting
    above: 0
    severity: warning
    summary: "Job {subject} lacks records: {value} of its dead letters wait."
    remedy: "Fix their cause, then run `mainstem redrive {subject}`. Or give them up with --dismiss."

  - name: job-problem
    metric: job_problem
    above: 0
    severity: warning
    summary: "Job {subject} runs, but reports a problem."
    remedy: "Read it: `mainstem sql -e 'SHOW JOBS'`. A warning that names no remedy stays until you clear it: `mainstem sql -e 'RESTART \"'{subject}'\"'`"

  - name: job-unchecked
    metric: job_unchecked
    above: 0
    severity: warning
    summary: "Job {subject} can't be compared with its source, so it may differ."
    remedy: "See why: `mainstem reconcile {subject}`"

  - name: job-differs
    metric: job_differences
    above: 0
    severity: critical
    summary: "Job {subject} differs from its source in {value} of its keys."
    remedy: "See which: `mainstem reconcile {subject}`"

  - name: connector-down
    metric: connector_up
    below: 1
    for: 1m
    severity: critical
    summary: "Connector {subject} isn't running."
    remedy: "Read its error: `mainstem connector status {subject}`"

  - name: connector-holds-input
    metric: connector_held_bytes
    above: 1GiB
    severity: warning
    summary: "Connector {subject} keeps {value} of expired input on disk, because it hasn't read it."
    remedy: "Resume, repair or delete it, or it loses that input before the disk is full: `mainstem connector status {subject}`"

  - name: connector-dead-letters
    metric: connector_dead_letters
    above: 0
    severity: warning
    summary: "Connector {subject} writes dead letters at {value}."
    remedy: "Fix their cause, then run `mainstem connector redrive {subject}`"

  - name: connector-letters-waiting
    metric: connector_letters_waiting
    above: 0
    severity: warning
    summary: "Connector {subject} lacks records: {value} of its dead letters wait."
    remedy: "Fix their cause, then run `mainstem redrive {subject}`. Or give them up with --dismiss."

  - name: connector-problem
    metric: connector_problem
    above: 0
    severity: warning
    summary: "Connector {subject} runs, but reports a problem."
    remedy: "Read it: `mainstem connector status {subject}`"

  - name: connector-unchecked
    metric: connector_unchecked
    above: 0
    severity: warning
    summary: "Connector {subject} can't be compared with its source, so it may differ."
    remedy: "See why: `mainstem reconcile {subject}`"

  - name: connector-differs
    metric: connector_differences
    above: 0
    severity: critical
    summary: "Connector {subject} differs from its source in {value} of its keys."
    remedy: "See which: `mainstem reconcile {subject}`"

  - name: queue-failures
    metric: queue_failures
    above: 0
    severity: warning
    summary: "Queue {subject} gives up records at {value}."
    remedy: "Fix its workers. See where the records go: `mainstem group describe {subject}`"

  - name: queue-blocked
    metric: queue_letters_waiting
    above: 0
    for: 2m
    severity: critical
    summary: "Queue {subject} can't write {value} of its dead letters."
    remedy: "The node's log has the cause. Repair the dead-letter topic that this names: `mainstem group describe {subject}`"
