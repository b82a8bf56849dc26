// Package mediatype selects the media type of a response from an Accept header, as Marathon does.
package mediatype
