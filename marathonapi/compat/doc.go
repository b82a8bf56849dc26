/*
Package compat translates between the API of Marathon 1.11, which the rest of Stadion implements, and the APIs of
Marathon 1.4 to 1.10. It is the only package that knows how these releases differ on the wire.

	request body ─► Translator.TranslateBody ─► handlers (1.11) ─► Translator.WrapWriter ─► client
	                                   events (1.11)   ─► EventWriter         ─► client

The translation works on JSON and does not depend on the handlers. When both the cluster and the client use the newest
version, it is skipped. Responses are translated while they are written, one app, pod or task at a time, so a long
list needs no more memory than a short one. Clients poll the lists of apps, groups and tasks, so their handlers translate
each element with a Release and cache the result.

# Rules

  - A client neither sees nor changes a field that its release did not have. Such a field is removed from responses and
    ignored in requests, and a request that replaces a definition keeps the stored value (fields.go).
  - If sending a definition did not restart the app on the old Marathon, sending the same definition to Stadion does
    not restart the app either (requests.go).
  - Defects of old releases are not reproduced, and Stadion's own routes are not translated.

routes.go lists the translated routes. Definition renders a stored app or pod for a request to a real Marathon, and
Warnings reports the features of an old Marathon that Stadion does not support.

The formats of the old releases come from the recordings in compat-tests/recorded/versions. The formats of 1.9
and 1.10 come from Marathon's source code.
*/
package compat
