#!/bin/sh
# Writes the files of this directory with OpenSSL 3 and keytool. The keys protect nothing.
set -eu
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 36500"
$new -subj /CN=ca -keyout ca.key -out ca.pem
$new -subj /CN=clients -keyout clients.key -out clients.pem
$new -subj /CN=broker -keyout plain.key -out broker.pem -CA ca.pem -CAkey ca.key
key="-in plain.key -passout pass:secret"
openssl pkcs8 -topk8 $key -v1 PBE-SHA1-3DES -out 3des.key
openssl pkcs8 -topk8 $key -v1 PBE-SHA1-2DES -out 2des.key
openssl pkcs8 -topk8 $key -v2 aes256 -out pbes2.key
openssl ec $key -aes256 -out traditional.key
store="openssl pkcs12 -export -inkey plain.key -in broker.pem -passout pass:secret"
trust="keytool -importcert -noprompt -storepass secret -alias trusted"
$store -certfile ca.pem -out chain.p12
$store -out leaf-trusts-ca.p12
$trust -file ca.pem -keystore leaf-trusts-ca.p12
for name in ca clients; do
	cp chain.p12 chain-trusts-$name.p12
	$trust -file $name.pem -keystore chain-trusts-$name.p12
done
jks="-deststoretype JKS -deststorepass secret -srcstorepass secret -srckeystore chain-trusts-clients.p12"
keytool -importkeystore $jks -destkeystore chain-trusts-clients.jks
keytool -importkeystore $jks -destkeystore own-key-password.jks -srcalias 1 -destkeypass schlüssel
$trust -file ca.pem -storetype JKS -keystore trusts-ca.jks
$trust -file ca.pem -keystore pkcs12-trusts-ca.jks
$trust -file ca.pem -keystore no-password.p12 -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE \
	-J-Dkeystore.pkcs12.macAlgorithm=NONE
rm ca.key clients.key clients.pem
