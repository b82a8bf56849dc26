// Package access checks what the user of an API request may see and change, and records the changes for the audit log.
package access
