# A cluster of one job manager and two task managers on this machine. Either task manager has room for two whole jobs.
jobmanager.rpc.address: 127.0.0.1
jobmanager.rpc.port: {rpc}
jobmanager.bind-host: 127.0.0.1
taskmanager.host: 127.0.0.1
taskmanager.bind-host: 127.0.0.1
rest.address: 127.0.0.1
rest.bind-address: 127.0.0.1
rest.port: {rest}
sql-gateway.endpoint.rest.address: 127.0.0.1
sql-gateway.endpoint.rest.bind-address: 127.0.0.1
# The benchmark must see at once that a job has started.
web.refresh-interval: 50ms
io.tmp.dirs: {dir}

# Notice a dead task manager soon.
heartbeat.interval: 500ms
heartbeat.timeout: 5s

# How jobs run. Results are committed with each checkpoint.
execution.target: remote
parallelism.default: 2
taskmanager.numberOfTaskSlots: 4
taskmanager.load-balance.mode: SLOTS
execution.checkpointing.interval: {interval}ms
execution.checkpointing.dir: file://{dir}/checkpoints
execution.checkpointing.savepoint-dir: file://{dir}/savepoints

# Flink's start scripts would compute these.
taskmanager.cpu.cores: 1
taskmanager.memory.task.heap.size: {heap}m
taskmanager.memory.task.off-heap.size: 0m
taskmanager.memory.framework.heap.size: 64m
taskmanager.memory.framework.off-heap.size: 128m
taskmanager.memory.managed.size: 128m
taskmanager.memory.network.min: 32m
taskmanager.memory.network.max: 32m
taskmanager.memory.jvm-metaspace.size: 256m
taskmanager.memory.jvm-overhead.min: 64m
taskmanager.memory.jvm-overhead.max: 64m
