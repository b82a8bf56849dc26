/*
Package flags defines, parses and documents the flags of the subcommands that run and maintain a server.

The flags follow Marathon's conventions. Their names contain underscores, a Boolean flag is turned off with
--disable_NAME, and every flag can also be set with the environment variable MARATHON_<NAME>. A duration is either a
plain number in Marathon's unit or a value with its own unit, such as 30s or 5m.

Each flag is one row of a [Group], and a [Command] lists its groups. The parser, the help and the manual all read the
same rows:

	func mailFlags(s *Settings) Group {
		return Group{Name: "Mail", Flags: []Flag{
			StringVar(&s.Mail.Password, "mail_password", "", "Password for the SMTP server").Secret(),
			MillisecondsVar(&s.Mail.Timeout, "mail_timeout", 5000, "Milliseconds to wait for the server").AtLeast(1),
		}}
	}

A row names the field of [Settings] that receives the value, and the values that are valid.

To add flags for a feature, declare a group in a new table_*.go file and add it to a command in commands.go. Add a new
subcommand to [Commands] as well, so that the manual lists it.
*/
package flags
