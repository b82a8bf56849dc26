package flags

import "stadion/marathonapi/status/traffic/marathonlb"

func alertFlags(s *Settings) Group {
	return Group{Name: "Alerts and notifications", Flags: []Flag{
		ListVar(&s.Alerts.AlertmanagerURLs, "alertmanager_url", "",
			"Comma-separated URLs of all Alertmanager replicas, such as http://alertmanager:9093. It enables alerts "+
				"and replaces direct delivery").Check(checkAlertmanagerURL),
		StringVar(&s.Alerts.File, "alerts_file", "",
			"YAML file with the webhooks, mail domains and default receivers of alerts. It enables alerts and is "+
				"reloaded when it changes"),
		ListVar(&s.API.MarathonLB, "marathon_lb", "",
			"Comma-separated app IDs or hosts of marathon-lb, such as /marathon-lb or lb1,lb2:9090. The leader reads HAProxy's "+
				"statistics there, and shows the requests and errors of apps").Check(marathonlb.CheckTarget),
		StringVar(&s.Notifications.MailServer, "mail_server", "",
			"SMTP server (host:port) for alerts and for the notifications of Chronos jobs").Check(checkHostPort),
		StringVar(&s.Notifications.MailFrom, "mail_from", "", "Sender address of notification emails"),
		StringVar(&s.Notifications.MailUser, "mail_user", "", "User name for the SMTP server"),
		StringVar(&s.Notifications.MailPassword, "mail_password", "",
			"Password for the SMTP server. Prefer MARATHON_MAIL_PASSWORD, because other users can see the command "+
				"line").Secret(),
		BoolVar(&s.Notifications.MailTLS, "mail_ssl", false, "Connect to the SMTP server with implicit TLS"),
		StringVar(&s.Notifications.SlackURL, "slack_url", "",
			"Slack webhook URL for alerts and for the notifications of Chronos jobs. Prefer MARATHON_SLACK_URL, "+
				"because other users can see the command line").Secret().Check(checkURL),
		StringVar(&s.Notifications.MattermostURL, "mattermost_url", "",
			"Mattermost webhook URL for the notifications of Chronos jobs, and for alerts if --slack_url is not set").
			Secret().Check(checkURL),
	}}
}
