// Part of the static binary only. Makes glibc look up names with its built-in code, whatever /etc/nsswitch.conf says.
// Otherwise it loads the machine's modules, such as myhostname or mdns. They belong to another glibc, and can crash a static program.
#include <nss.h>

__attribute__((constructor)) static void use_built_in_lookups(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
}
