{{- /* A property's or a variable's value as text. Takes its path and the value. Helm would print 604800000 as 6.048e+08. */}}
{{- define "mainstem.text" }}
  {{- $path := first . }}
  {{- $value := last . }}
  {{- if kindIs "string" $value }}
    {{- $value }}
  {{- else if not (has (kindOf $value) (list "bool" "int64" "float64")) }}
    {{- fail (printf "%s must be a string, a number or a boolean. With --set, escape the dots of a name: 'properties.num\\.partitions=6'" $path) }}
  {{- else if and (kindIs "float64" $value) (ge (maxf $value (mulf $value -1)) 9007199254740992.0) }}
    {{- fail (printf "%s is so large that Helm rounds it. Put it in quotes" $path) }}
  {{- else }}
    {{- toJson $value }}
  {{- end }}
{{- end }}

{{- /* A size such as 4Gi, in bytes. */}}
{{- define "mainstem.bytes" }}
  {{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
  {{- mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[A-Za-z]+$" .)) }}
{{- end }}

{{- /* Rejects what has the right form for values.schema.json, but can't work. */}}
{{- define "mainstem.validate" }}
  {{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" .Release.Name) }}
    {{- fail "the release's name becomes a host name. Start it with a letter, and use at most 52 letters, digits and hyphens" }}
  {{- end }}
  {{- with .Values }}
    {{- if lt (int .replicas) 3 }}
      {{- fail "replicas must be at least 3, because pods 1 to 3 form the quorum" }}
    {{- end }}
    {{- if regexMatch "[:@][^/]*$" .image.repository }}
      {{- fail "image.repository has a tag or a digest. Put that into image.tag" }}
    {{- end }}
    {{- $request := dig "requests" "memory" "" (.resources | default dict) }}
    {{- $limit := dig "limits" "memory" "" (.resources | default dict) }}
    {{- if and $request $limit (gt (include "mainstem.bytes" $request | float64) (include "mainstem.bytes" $limit | float64)) }}
      {{- fail (printf "resources.requests.memory is %s, which exceeds resources.limits.memory, %s. Set both" $request $limit) }}
    {{- end }}
    {{- if hasKey (.podLabels | default dict) "app.kubernetes.io/name" }}
      {{- fail "podLabels can't have app.kubernetes.io/name, because the Service selects the pods by it" }}
    {{- end }}
    {{- range $name := list "node.id" "broker.id" "log.dir" "log.dirs" }}
      {{- if hasKey ($.Values.properties | default dict) $name }}
        {{- fail (printf "properties can't have %s, because the chart gives each pod its id and its directory" $name) }}
      {{- end }}
    {{- end }}
    {{- if .zoneAsRack }}
      {{- if semverCompare "<1.35.0-0" $.Capabilities.KubeVersion.Version }}
        {{- fail "zoneAsRack needs Kubernetes 1.35, which gives each pod the zone of its machine" }}
      {{- else if or (hasKey (.properties | default dict) "broker.rack") (hasKey (.env | default dict) "NODE_ZONE") }}
        {{- fail "zoneAsRack sets the property broker.rack and the variable NODE_ZONE. Remove yours" }}
      {{- end }}
    {{- end }}
    {{- range $name, $_ := .env }}
      {{- if regexMatch "^(NODE_ID|NAMESPACE|DOMAIN|MAINSTEM_(CLUSTER|CLUSTER_KEY|CLUSTER_LISTEN|ADVERTISE|LISTEN|HTTP|PSQL))$" $name }}
        {{- fail (printf "env can't have %s, because the chart sets the nodes' ids, addresses and key" $name) }}
      {{- end }}
    {{- end }}
    {{- range .extraArgs }}
      {{- if not (hasPrefix "--" .) | or (regexMatch "^[^=]*\\s" .) }}
        {{- fail (printf "extraArgs has %q. Write each option as one word: --NAME=VALUE" .) }}
      {{- else if regexMatch "^--set(=|$)" . }}
        {{- fail "extraArgs can't have --set. Use the value properties" }}
      {{- else if regexMatch "^--(secure|insecure|data-dir|cluster|cluster-key|cluster-listen|advertise|listen|http|psql)(=|$)" . }}
        {{- fail (printf "extraArgs can't have %s, because the chart sets the nodes' security, directory and addresses" .) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
