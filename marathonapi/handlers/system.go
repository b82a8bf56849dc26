package handlers

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/metrics/profiles"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

func redirectTo(target string) func(*Server, *request) error {
	return func(_ *Server, r *request) error {
		r.Response().Header().Set("Location", target)
		return r.NoContent(http.StatusFound)
	}
}

// ping handles GET /ping. The response type follows the Accept header. It defaults to plain text, because the health
// checks of load balancers compare the body with the string "pong".
func (s *Server) ping(r *request) error {
	switch pingType(r.Request().Header.Values("Accept")) {
	case typeText:
		return r.Blob(http.StatusOK, typeText, []byte("pong"))
	case typeHTML:
		return r.Blob(http.StatusOK, typeHTML, []byte("pong"))
	case typeJSON:
		return r.Blob(http.StatusOK, typeJSON, []byte(`"pong"`))
	}
	return r.NoContent(http.StatusNoContent)
}

// infoKeys are the keys of marathon_config in /v2/info. Each key reports the value of the flag with the same name,
// unless flagByInfoKey maps the key to a different flag.
var infoKeys = []string{"access_control_allow_origin", "checkpoint", "decline_offer_duration", "default_network_name",
	"env_vars_prefix",
	"executor", "failover_timeout", "features", "framework_name", "ha", "hostname", "launch_token",
	"launch_token_refresh_interval",
	"leader_proxy_connection_timeout_ms", "leader_proxy_read_timeout_ms", "local_port_max", "local_port_min", "master",
	"max_instances_per_offer", "mesos_bridge_name", "mesos_heartbeat_failure_threshold", "mesos_heartbeat_interval",
	"mesos_leader_ui_url", "mesos_role", "mesos_user", "new_group_enforce_role", "min_revive_offers_interval",
	"offer_matching_timeout", "on_elected_prepare_timeout", "reconciliation_initial_delay", "reconciliation_interval",
	"scale_apps_initial_delay", "scale_apps_interval", "store_cache", "task_launch_confirm_timeout",
	"task_launch_timeout",
	"task_lost_expunge_initial_delay", "task_lost_expunge_interval", "task_reservation_timeout", "webui_url",
	"maintenance_mode"}

// zookeeperKeys are the keys of zookeeper_config in /v2/info.
var zookeeperKeys = []string{"zk", "zk_compression", "zk_compression_threshold", "zk_connection_timeout",
	"zk_max_node_size",
	"zk_max_versions", "zk_session_timeout", "zk_timeout"}

// flagByInfoKey maps a key of /v2/info to its flag if their names differ.
var flagByInfoKey = map[string]string{"features": "enable_features", "launch_token": "launch_tokens",
	"leader_proxy_connection_timeout_ms": "leader_proxy_connection_timeout",
	"leader_proxy_read_timeout_ms":       "leader_proxy_read_timeout"}

var urlCredentials = regexp.MustCompile(`//[^/@]*@`)

// flagValue returns the value of a flag, or nil if it is unset. Credentials in URLs are masked.
func (s *Server) flagValue(key string) any {
	if f, ok := flagByInfoKey[key]; ok {
		key = f
	}

	v, ok := s.cfg.Flags[key]
	if !ok || v == nil {
		return nil
	}

	text, isString := v.(string)
	if !isString {
		return v
	}
	text = urlCredentials.ReplaceAllString(text, "//xxxxxxxx:xxxxxxxx@")

	switch {
	case key == "enable_features":
		return splitList(text)
	case text == "":
		return nil
	}
	return text
}

func splitList(s string) []string {
	return slices.DeleteFunc(strings.Split(s, ","), func(p string) bool { return strings.TrimSpace(p) == "" })
}

func (s *Server) writeFlags(e *render.Encoder, keys []string, overrides map[string]any) {
	e.Raw("{")
	for i, k := range keys {
		if i > 0 {
			e.Raw(",")
		}
		e.Str(k)
		e.Raw(":")
		if v, ok := overrides[k]; ok {
			e.JSON(v)
		} else {
			e.JSON(s.flagValue(k))
		}
	}
	e.Raw("}")
}

// infoOverrides returns the settings in /v2/info that differ from the values of their flags. Typed clients cannot decode
// null where Marathon always reports a string.
func (s *Server) infoOverrides(snap *state.Snapshot) map[string]any {
	overrides := map[string]any{
		"mesos_user":             s.cfg.MesosUser,
		"zk":                     cmp.Or[any](s.flagValue("zk"), ""),
		"new_group_enforce_role": "Off",
	}
	if s.definitions.NewGroupEnforceRole {
		overrides["new_group_enforce_role"] = "Top"
	}

	master := snap.Connection(s.cfg.Engine).MasterURL
	if master != "" && s.flagValue("mesos_leader_ui_url") == nil {
		overrides["mesos_leader_ui_url"] = strings.TrimSuffix(master, "/") + "/" // Clients append a path without a slash.
	}
	return overrides
}

// getInfo handles GET /v2/info.
func (s *Server) getInfo(r *request) error {
	e := &render.Encoder{}
	e.StrField(`{"name":`, "marathon")
	e.StrField(`,"version":`, s.cfg.Version)
	e.StrField(`,"buildref":`, s.cfg.BuildRef)
	e.Raw(`,"elected":`)
	e.JSON(s.leader.Leading())
	e.Raw(`,"leader":`)
	e.StrOrNull(s.reportedLeader(r))
	e.Raw(`,"frameworkId":`)
	frameworkID := r.snap.Connection(s.cfg.Engine).FrameworkID
	e.StrOrNull(frameworkID, frameworkID != "")

	overrides := s.infoOverrides(r.snap)
	e.Raw(`,"marathon_config":`)
	s.writeFlags(e, infoKeys, overrides)
	e.Raw(`,"zookeeper_config":`)
	s.writeFlags(e, zookeeperKeys, overrides)
	httpPort, httpsPort := s.reportedPorts(r)
	e.IntField(`,"http_config":{"http_port":`, httpPort)
	e.IntField(`,"https_port":`, httpsPort)
	e.Raw("}")

	if s.checkCallbacksEnabled(r) == nil {
		e.Raw(`,"event_subscriber":`)
		e.JSON(s.eventSubscriberInfo())
	}
	if r.hasEmbed(embedEngine) {
		e.Raw(`,"engines":`)
		e.JSON(s.engineInfos(r.snap))
	}
	e.Raw("}")

	data, err := e.Bytes()
	if err != nil {
		return fmt.Errorf("encode info: %w", err)
	}
	return r.Blob(http.StatusOK, typeJSON, definitions.PlainNumbers(data))
}

// embedEngine is the embed value that adds information about engines to /v2/info and /v2/queue.
const embedEngine = "engine"

func (s *Server) engineInfos(snap *state.Snapshot) []types.EngineInfo {
	list := []types.EngineInfo{}
	for _, e := range s.cfg.Offers.Engines {
		c := snap.Connection(e.Name)
		list = append(list, types.EngineInfo{
			Name:        e.Name.String(),
			Connected:   c.Connected,
			Address:     c.MasterURL,
			FrameworkID: c.FrameworkID,
			Default:     e.Name == s.cfg.Offers.DefaultEngine,
		})
	}
	return list
}

// getConfig handles GET /config, which returns all flags. It masks the value of any flag whose name suggests a secret.
func (s *Server) getConfig(r *request) error {
	out := map[string]any{}
	for k := range s.cfg.Flags {
		switch {
		case k == "secrets_provider" && s.cfg.Offers.Secrets != nil:
			out[k] = s.cfg.Offers.Secrets.Default // The flag is empty if the server has chosen the provider.
		case k == "kubernetes_image_pull_secrets", k == "secrets_provider":
			// These flags hold only names, which "stadion assess" and "stadion export" need, so they are not masked.
			out[k] = s.flagValue(k)
		case strings.Contains(k, "credentials"), strings.Contains(k, "password"), strings.Contains(k, "secret"):
			out[k] = "xxxxxxxx"
		default:
			out[k] = s.flagValue(k)
		}
	}
	return r.respond(http.StatusOK, out)
}

func (s *Server) listPlugins(r *request) error {
	return r.respond(http.StatusOK, map[string]any{"plugins": []string{}})
}

func (s *Server) pluginNotFound(r *request) error {
	return notFoundDirect("No plugin with this pluginId: " + r.vars["id"])
}

func (s *Server) getLogging(r *request) error {
	if s.logging == nil {
		return r.respond(http.StatusNotImplemented,
			errorBody{Message: "This server does not support changing log levels."})
	}
	return r.respond(http.StatusOK, s.logging.Levels())
}

// logChange is the request and response body of POST /logging.
type logChange struct {
	Logger   string `json:"logger"`
	Level    string `json:"level"`
	Duration *int   `json:"durationSeconds,omitempty"`
}

var logLevels = []string{"trace", "debug", "info", "warn", "error"}

func (s *Server) setLogging(r *request) error {
	if s.logging == nil {
		return r.respond(http.StatusNotImplemented,
			errorBody{Message: "This server does not support changing log levels."})
	}

	body, err := r.readBody()
	if err != nil {
		return err
	}
	var change logChange
	if err := decodeBody(body, &change); err != nil {
		return err
	}

	if !slices.Contains(logLevels, strings.ToLower(change.Level)) {
		return invalidJSON("/level", "error.unknown.enum.literal")
	}
	if change.Logger == "" {
		return core.NewValidationError("/logger", "must not be empty")
	}

	var resetAfter time.Duration
	if change.Duration != nil {
		if *change.Duration < 0 {
			return invalidJSON("/durationSeconds", "error.min")
		}
		resetAfter = time.Duration(*change.Duration) * time.Second
	}

	if err := s.logging.SetLevel(change.Logger, strings.ToLower(change.Level), resetAfter); err != nil {
		return fmt.Errorf("set level of %s: %w", change.Logger, err)
	}
	return r.respond(http.StatusOK, change)
}

func serveProfile(_ *Server, r *request) error {
	profiles.Serve(r.Response(), r.Request())
	return nil
}
