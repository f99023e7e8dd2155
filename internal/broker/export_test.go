package broker

var HasVisibleReplicas = hasVisibleReplicas
