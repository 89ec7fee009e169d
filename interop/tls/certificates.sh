#!/usr/bin/env bash
# Makes keys and stores in the current directory, the way tutorials make them.
set -euo pipefail
store="-storepass store-secret -noprompt -J-XX:TieredStopAtLevel=1"
authority() { openssl req -new -x509 -newkey rsa:2048 -nodes -keyout "$1.key" -out "$1.crt" -subj "/CN=$1" -days 30; }
# Without extensions, OpenSSL 3.0 writes version 1.
sign() { openssl x509 -req -in "$1.csr" -CA "$2.crt" -CAkey "$2.key" -CAcreateserial -days 30 -out "$1.crt" "${@:3}"; }
request() { openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -utf8 -multivalue-rdn -keyout "$1.key" -out "$1.csr" -subj "$2"; }
client() { request "$1" "$2"; sign "$1" "$3" "${@:4}"; cat "$1.key" "$1.crt" > "$1.pem"; }
authority ca
authority removed

# The node's key: in JKS with a password of its own, and in the formats that follow from that.
jks="-keystore node.jks -storetype JKS -keypass key-secret $store"
keytool -genkeypair $jks -alias node -keyalg RSA -keysize 2048 -dname "CN=localhost, O=Example"
keytool -certreq $jks -alias node -file node.csr
sign node ca
keytool -importcert $jks -alias ca -file ca.crt
keytool -importcert $jks -alias node -file node.crt
keytool -importkeystore -srckeystore node.jks -srcstorepass store-secret -srcalias node -srckeypass key-secret \
  -destkeystore node.p12 -deststorepass store-secret -destkeypass store-secret -noprompt
keytool -importcert -keystore trust.jks -storetype JKS $store -alias ca -file ca.crt
keytool -importcert -keystore trust.p12 $store -alias ca -file ca.crt
openssl pkcs12 -in node.p12 -passin pass:store-secret -nocerts -nodes -out node.key
openssl pkcs12 -export -legacy -in node.crt -inkey node.key -certfile ca.crt -passout pass:store-secret -out legacy.p12
openssl pkcs8 -topk8 -in node.key -passout pass:key-secret -v1 PBE-SHA1-3DES -out 3des.key
openssl pkcs8 -topk8 -in node.key -passout pass:key-secret | cat - node.crt > aes.pem
cat ca.crt removed.crt > both.pem

echo "extendedKeyUsage=clientAuth" > v3.cnf
client alice "/O=Example/CN=Alice" ca -extfile v3.cnf
client gone "/CN=gone" removed -extfile v3.cnf
client subject-0 "/C=DE/ST=Berlin/L=Berlin/O=Example/OU=Apps/CN=version one" ca
client subject-1 "/CN=alice,b/O=Ä/emailAddress=a@b.c" ca -extfile v3.cnf
client subject-2 '/DC=example/UID=u1+CN=a=b;c#<d>"e\\f\+g/street= padded /serialNumber=7/GN=jörg' ca
# keytool's own certificates have version 3, and are often trusted one by one.
keytool -genkeypair -keystore listed.p12 $store -alias listed -keyalg EC -dname "CN=listed"
keytool -exportcert -keystore listed.p12 $store -alias listed -rfc >> both.pem
