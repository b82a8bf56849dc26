/*
Package dialect contains the code that the job APIs (metronome, chronos and workflows) share. It defines their route
tables, handles permissions, dry runs and audit entries for a request, and provides a JSON decoder that is driven by
struct tags. Package marathonapi/handlers serves these APIs alongside Marathon's routes.
*/
package dialect
