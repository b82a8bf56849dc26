package flags

func autoscaleFlags(s *Settings) Group {
	return Group{Name: "Autoscaling", Flags: []Flag{
		StringVar(&s.Autoscale.QueriesFile, "autoscale_queries_file", "",
			"YAML file with the URL of Prometheus and the queries that the label STADION_AUTOSCALE may name. It is "+
				"reloaded when it changes"),
		MillisecondsVar(&s.Autoscale.Interval, "autoscale_interval", 15000,
			"Milliseconds between two evaluations of the autoscaled apps").Between(100, 60000),
	}}
}
