# shellcheck shell=bash
# Imitates the commands of the pages that need an engine, systemd or SSH. Any other use of them fails.

unknown() { echo "the trial doesn't imitate: $*" >&2 && exit 2; }

# A page leaves a loop only after an error.
break() { exit 1; }

kubectl() {
    case "$*" in
    "exec $2 -- "*) sh "$WORK/$2.exec" "${@:4}" ;;
    *) command kubectl "$@" ;;
    esac
}

docker() {
    case "$*" in
    "run --rm mainstem:"*) mainstem "${@:4}" | cat ;;
    "compose up --detach" | "compose up --detach --force-recreate "*) echo "@up ${*:5}" && read -r <&3 ;;
    "compose exec -T "*) sh "$WORK/$4.exec" "${@:5}" ;;
    "compose cp $3 .") sh "$WORK/${3%:*}.cat" "${3#*:}" >"${3##*/}" ;;
    *) unknown docker "$@" ;;
    esac
}

sudo() { "$@"; }

scp() { cp "$1" "$2" "$WORK/homes/${3%:}"; }

apt() {
    [ "$*" = "install ./mainstem_$(mainstem --version | cut -d ' ' -f 2)_amd64.deb" ] || unknown apt "$@"
    install "$WORK/bin/mainstem" /usr/bin
    install -D --mode=644 --target-directory=/etc/mainstem "$WORK"/debian/server.*
    install -D --mode=644 --target-directory=/lib/systemd/system "$WORK/debian/mainstem.service"
    DPKG_MAINTSCRIPT_PACKAGE=mainstem sh "$WORK/debian/postinst" configure
    systemctl start mainstem
}

systemctl() {
    case "$*" in
    "start mainstem")
        install -d --owner=mainstem /var/lib/mainstem/files
        env --ignore-environment --chdir=/var/lib/mainstem/files setpriv --reuid=mainstem --regid=mainstem --init-groups sh -c \
            ". /etc/mainstem/server.env; exec $(sed -n 's/^ExecStart=//p' /lib/systemd/system/mainstem.service)" &>>"$WORK/$HOSTNAME.log" &
        ;;
    "stop mainstem") kill $! && wait $! ;;
    *) unknown systemctl "$@" ;;
    esac
}
