/*
Package status builds the views that the web UI, the command line and /v2/status show to users, so that all three agree.

A Reader serves one request. It returns lists and search results, the details of an app, pod or group, instances, history,
releases, deployments, the preview of a change, and the conditions of alerts.

Every result is a pure function of a snapshot, the current time and the client's permissions. Statuses, explanations and
advice come from marathonapi/status/explain. The response types are defined in marathonapi/types.
*/
package status
