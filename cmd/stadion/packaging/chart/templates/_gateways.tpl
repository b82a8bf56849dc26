{{/*
The gateways as YAML, by component. Each has its flags, the Secrets to mount, and the type, annotations and ports of its Service.
The flag --published repeats these ports, so that the servers can warn about an app that needs another one.
*/}}
{{- define "stadion.gateways" }}
{{- $values := .Values.gateway }}
{{- /* "helm upgrade --reuse-values" omits the values that the previous chart did not have. */}}
{{- $https := $values.https | default dict }}
{{- $gateways := dict "gateway" (dict "service" $values.service "servicePorts" $values.servicePorts) }}
{{- if ($values.internal).enabled }}
  {{- $service := dict "type" "ClusterIP" "annotations" dict }}
  {{- $_ := set $gateways "internal-gateway" (dict "service" $service "servicePorts" $values.internal.servicePorts) }}
{{- end }}

{{- range $component, $gateway := $gateways }}
  {{- $flags := dict "in_cluster" true "dns" ":5353" "admin" ":9090" "state_dir" "/state"
    "http" ":8080" "https" "" "appid" "" "dns_http" "" "service_ports" (not (empty .servicePorts)) }}
  {{- if $.Values.replicas }}
    {{- $flags = merge $flags (dict "group" "external" "domain" "localhost"
      "marathon" (printf "https://%s:8443" (include "stadion.apiHost" $)) "marathon_ca_cert" "/ca/ca.crt") }}
  {{- end }}

  {{- $secrets := $values.mountedSecrets | default list }}
  {{- if $https.enabled }}
    {{- $_ := set $flags "https" ":8443" }}
    {{- range $https.tlsSecrets }}
      {{- $secrets = append $secrets . | uniq }}
      {{- $_ := set $flags "ssl_certs" (append ($flags.ssl_certs | default list) (printf "/secrets/%s/tls.crt" .)) }}
    {{- end }}
  {{- end }}

  {{- range $flag, $value := $values.flags }}{{ $_ := set $flags $flag $value }}{{ end }}
  {{- $isInternal := ne $component "gateway" }}
  {{- if $isInternal }}
    {{- /* No load balancer is in front of this gateway. */}}
    {{- $flags = set (omit $flags "accept_proxy" "published") "group" "internal" }}
  {{- end }}

  {{- $ports := list (dict "name" "http" "port" 80 "targetPort" 8080 "protocol" "TCP") }}
  {{- $published := list (printf "host=%s-%s.%s.svc" (include "stadion.name" $) $component $.Release.Namespace) "http=80" }}
  {{- $ownPorts := list 5353 8080 9090 }}
  {{- with $flags.https }}
    {{- $port := splitList ":" . | last | atoi }}
    {{- $ownPorts = append $ownPorts $port }}
    {{- $ports = append $ports (dict "name" "https" "port" 443 "targetPort" $port "protocol" "TCP") }}
  {{- end }}
  {{- /* The chart cannot see the listeners of an HTTPRoute's Gateway, which usually terminates TLS. */}}
  {{- $hasTLSInFront := or (and $values.ingress.enabled $values.ingress.tls) $values.httpRoute.enabled }}
  {{- if or $flags.https (and $hasTLSInFront (not $isInternal)) }}{{ $published = append $published "https=443" }}{{ end }}

  {{- range .servicePorts }}
    {{- $protocol := ternary "udp" "tcp" (hasSuffix "/udp" (toString .)) }}
    {{- $range := toString . | trimSuffix "/udp" }}
    {{- $first := splitList "-" $range | first | atoi }}
    {{- $last := splitList "-" $range | last | atoi }}
    {{- if or (lt $first 1024) (gt $first $last) (gt $last 65535) (ge (sub $last $first) 1000) }}
      {{- fail (printf "invalid value %s in servicePorts: expected a port from 1024 to 65535, or a range of at most 1000 ports" $range) }}
    {{- end }}
    {{- $published = append $published (printf "%s=%s" $protocol $range) }}
    {{- range untilStep $first (add1 $last | int) 1 }}
      {{- if has . $ownPorts }}
        {{- fail (printf "servicePorts cannot include %d, which the gateway itself uses; give the app another service port" .) }}
      {{- end }}
      {{- $ports = append $ports (dict "name" (printf "%s-%d" $protocol .) "port" . "targetPort" . "protocol" (upper $protocol)) }}
    {{- end }}
  {{- end }}

  {{- if and $flags.group (not (hasKey $flags "published")) }}{{ $_ := set $flags "published" $published }}{{ end }}
  {{- $_ := merge $gateway (dict "flags" $flags "ports" (uniq $ports) "secrets" $secrets) }}
{{- end }}
{{- toYaml $gateways }}
{{- end }}
