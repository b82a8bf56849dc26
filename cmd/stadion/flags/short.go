package flags

import (
	"errors"
	"strconv"
	"strings"
)

// shortFlagCandidates lists the flags that can have a single-letter form in Marathon. Marathon assigns each letter to
// one of the flags whose name starts with that letter. The choice is unpredictable, because it depends on the order in
// which the JVM lists the methods of a class.
var shortFlagCandidates = strings.Fields(`
	accepted_resource_roles_default_behavior decline_offer_duration default_accepted_resource_roles draining_seconds
	executor failover_timeout framework_name graceful_shutdown_timeout group_versions_cache_size hostname
	launch_token_refresh_interval launch_tokens leader_proxy_connection_timeout leader_proxy_read_timeout
	local_port_max local_port_min max_instances_per_offer mesos_role mesos_user min_revive_offers_interval
	new_group_enforce_role offer_matching_timeout on_elected_prepare_timeout reconciliation_initial_delay
	reconciliation_interval scale_apps_initial_delay scale_apps_interval sentry_tags storage_compaction_interval
	task_launch_confirm_timeout task_launch_timeout task_reservation_timeout zk zk_connection_timeout zk_max_versions
	zk_session_timeout zk_timeout`)

// knownShortFlags are the short forms that were observed with Marathon 1.11.
var knownShortFlags = map[string]string{"h": "hostname", "m": "mesos_role"}

// shortFlag is the value of one of Marathon's single-letter flags. Setting it sets the corresponding long flag.
type shortFlag struct {
	values *Values
	letter string
}

func (shortFlag) String() string { return "" }
func (shortFlag) Type() string   { return "string" }

// Set sets the long flag that the letter stands for. If the letter is not in knownShortFlags, Set looks for a flag in
// shortFlagCandidates that starts with the letter and has the same type as the value (number or string). It returns an
// error unless exactly one flag matches.
func (f shortFlag) Set(value string) error {
	if name, known := knownShortFlags[f.letter]; known {
		return f.values.set.Set(name, value)
	}

	_, err := strconv.ParseFloat(value, 64)
	isString := err != nil
	var all, matching []string
	for _, name := range shortFlagCandidates {
		if flag, exists := f.values.command.Lookup(name); exists && strings.HasPrefix(name, f.letter) {
			all = append(all, name)
			if (flag.Kind == KindString) == isString {
				matching = append(matching, name)
			}
		}
	}

	if len(matching) == 1 {
		return f.values.set.Set(matching[0], value)
	}
	return errors.New("the short form is ambiguous; use one of --" + strings.Join(all, ", --"))
}

// addShortFlags adds Marathon's single-letter flags to the flags of a server.
func (v *Values) addShortFlags() {
	for _, name := range shortFlagCandidates {
		if letter := name[:1]; v.set.Lookup(letter) == nil {
			v.set.VarPF(shortFlag{v, letter}, letter, letter, "").Hidden = true
		}
	}
}
