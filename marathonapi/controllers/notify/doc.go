// Package notify delivers notifications by email, to Slack and Mattermost, and to an HTTP endpoint. Each channel has
// its own bounded queue, so a service that is down delays neither the caller nor the other channels. PostJSON and
// SendMail make a single attempt, for callers that schedule their own retries.
package notify
