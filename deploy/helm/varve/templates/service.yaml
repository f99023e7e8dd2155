{{- include "varve.defaults" . -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "varve.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # A broker is ready when its replicas are in sync. To get there, brokers have to find each other first.
  publishNotReadyAddresses: true
  selector:
    {{- include "varve.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: http, port: 9644, targetPort: http}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
