package flags

func autoscaleFlags(s *Settings) Group {
	return Group{Name: "Autoscaling", Flags: []Flag{
		StringVar(&s.Autoscale.QueriesFile, "autoscale_queries_file", "",
			"YAML file with the URL of Prometheus and the queries that the label STADION_AUTOSCALE may name. It is "+
				"reloaded when it changes"),
		DurationVar(&s.Autoscale.Interval, "autoscale_interval", "15s",
			"Time between two evaluations of the autoscaled apps").checkDuration("100ms to 1m", isPollingInterval),
	}}
}
