package flags

// SetupRemove describes stadion setup remove.
var SetupRemove = Command{Name: "setup remove", Operand: "HOST", Summary: "Remove a machine from the cluster"}

// SetupReplace describes stadion setup replace.
var SetupReplace = Command{Name: "setup replace", Operand: "HOST", Summary: "Remove a machine and print the join command for a new one"}

// SetupRecover describes stadion setup recover.
var SetupRecover = define(func(s *Settings) Command {
	return Command{Name: "setup recover", Operand: "[BACKUP]", Summary: "Recover from a lost quorum with this machine or a backup",
		Groups: []Group{{Name: "Recovery", Flags: []Flag{BoolVar(&s.IsConfirmed, "yes", false, "Do not prompt for confirmation")}}}}
})

// SetupUser describes stadion setup user.
var SetupUser = define(func(s *Settings) Command {
	return Command{Name: "setup user", Operand: "NAME", Summary: "Add a user or change a password",
		Groups: []Group{{Name: "User", Flags: []Flag{StringVar(&s.Setup.Permissions, "allow", "",
			`Permissions to add, such as "view,update /shop" or "* /"`)}}}}
})

// SetupSecret describes stadion setup secret.
var SetupSecret = Command{Name: "setup secret", Operand: "NAME", Summary: "Read a secret from stdin and save it on all servers"}
