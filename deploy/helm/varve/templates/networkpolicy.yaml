{{- include "varve.defaults" . -}}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "varve.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "varve.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "varve.selector" . | nindent 14 }}
    {{- /* A rule without peers would admit everybody. */}}
    {{- with .Values.networkPolicy.clients }}
    - ports: [{port: 9092}{{ if $.Values.schemaRegistry.enabled }}, {port: 8081}{{ end }}]
      from: {{ toJson . }}
    {{- end }}
    {{- with .Values.networkPolicy.http }}
    - ports: [{port: 9644}]
      from: {{ toJson . }}
    {{- end }}
    {{- if .Values.external.enabled }}
    - ports: [{port: 9094}]
    {{- end }}
{{- end }}
