{{- include "varve.defaults" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "varve.metadata" . | nindent 2 }}
  {{- with include "varve.tierClass" . }}
  annotations: {varve/default-storage-class: {{ . }}}
  {{- end }}
data:
  varve.yaml: |
    {{- include "varve.settings" . | trim | nindent 4 }}
  start.sh: |
    set -eu
    if [ -s /etc/varve/rack/name ]; then
      export VARVE_BROKER_RACK="$(cat /etc/varve/rack/name)"
    fi
    {{- if not .Values.insecure }}
    # Brokers log in to each other with the first line of the file, as varve security user create has read it.
    # Between the quotes of JAAS, a quote or a backslash needs a backslash before it.
    password=$(sed -n '1{s/\r$//;s/[\\"]/\\&/g;p;}' /etc/varve/sasl/broker-password)
    module=org.apache.kafka.common.security.scram.ScramLoginModule
    export VARVE_SASL_JAAS_CONFIG="$module required username=\"${BROKER_USER:-broker}\" password=\"$password\";"
    {{- end }}
    exec varve "$@"
