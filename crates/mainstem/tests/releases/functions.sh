# shellcheck shell=sh
# Shell functions for the program, and for the steps of the archives.

# http METHOD URL [BODY]: prints the body, then the status.
http() {
    curl -s --noproxy '*' -w '\nstatus=%{http_code}\n' -H 'Content-Type: application/json' -X "$1" "$2" ${3:+--data-binary "$3"}
}

# Each takes METHOD PATH [BODY].
node() { http "$1" "$NODE$2" "$3"; }
registry() { http "$1" "$MAINSTEM_REGISTRY_URL$2" "$3"; }
connect() { http "$1" "$MAINSTEM_CONNECT_URL$2" "$3"; }

# proxy PATH BODY: sends JSON records as a client of the REST Proxy does.
proxy() {
    curl -s --noproxy '*' -w '\nstatus=%{http_code}\n' -H 'Content-Type: application/vnd.kafka.json.v2+json' "$NODE$1" --data-binary "$2"
}

# sql STATEMENTS
sql() { mainstem sql --json -e "$1"; }

# functions NAME...: fails if SQL lacks one of them. A known function may still refuse its arguments.
functions() {
    for name; do
        for call in "$name()" "$name() OVER ()"; do
            node POST /sql "{\"sql\": \"SELECT $call\"}" | grep -q 'Invalid function' || continue 2
        done
        echo "there is no function $name" >&2
        return 1
    done
}
