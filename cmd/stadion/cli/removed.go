package cli

// removedCommands maps the commands that no longer exist to the command lines that replace them.
var removedCommands = map[string]string{
	"alert":               "cluster alerts",
	"api":                 "cluster api [METHOD] PATH [FILE]",
	"capacity":            "cluster capacity",
	"completion":          "--completion SHELL",
	"deployment rollback": "rollback DEPLOYMENT",
	"diff":                "deploy FILE --diff, or stadion show ID --diff OTHER",
	"edit":                "set ID --edit",
	"events":              "history --follow",
	"exec":                "task exec ID [COMMAND…]",
	"group":               "list --groups, or stadion deploy FILE",
	"job delete":          "delete JOB",
	"job deploy":          "deploy FILE",
	"job history":         "history JOB",
	"job logs":            "logs JOB [RUN]",
	"job show":            "show JOB [RUN]",
	"job why":             "why JOB",
	"logout":              "context logout",
	"open":                "show ID --web",
	"retry":               "task retry ID",
	"schema":              "validate --schema KIND",
	"suspend":             "scale ID 0",
	"top":                 "list --watch",
	"version":             "--version",
	"whoami":              "context show",
}
