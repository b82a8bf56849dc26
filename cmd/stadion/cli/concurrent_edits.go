package cli

import (
	"bytes"
	"os"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

// maxSaveAttempts limits how often a command merges its edit with a change that has overtaken it.
const maxSaveAttempts = 10

// saveEdit calls save with the version of an app or pod that the user has edited. The function must make that version the
// precondition of its write. If the write fails because there is a newer version, saveEdit calls save with that version.
func (c *invocation) saveEdit(current *types.StatusDetail, save func(current *types.StatusDetail) error) error {
	for attempt := 1; ; attempt++ {
		err := save(current)
		if c.isApplied || !isKind(err, core.Conflict) || attempt == maxSaveAttempts {
			return err
		}

		latest, readErr := c.backend.getDetail(current.ID, "")
		switch {
		case readErr != nil:
			return readErr
		case latest.Kind != current.Kind:
			return exitErrorf(exitFailed, "%s was deleted while you were editing it. Nothing was changed.", current.ID).
				withHint("Restore it: %s", c.commandf("rollback %s", current.ID))
		case latest.Stamp == current.Stamp:
			return err
		}

		c.log.PrintLine("%s was changed in the meantime (%s).", latest.ID, c.formatChanged(latest.Changed))
		current = latest
	}
}

func conflictError(id core.PathID, fields []string) *Error {
	return exitErrorf(exitFailed, "Someone else has also changed %s of %s. Nothing was changed.", format.List(fields, 5), id)
}

// deployEdits deploys a file in which the user has edited the original definition. It first adds the changes that others have made in
// the meantime to the file, so that a later "stadion deploy" of that file does not undo them either.
func (c *invocation) deployEdits(o *releaseOptions, original *types.StatusDetail, file string) error {
	text, err := c.readFile(file)
	if err != nil {
		return err
	}
	edited, syntaxErr := editable.Parse(text)

	return c.saveEdit(original, func(current *types.StatusDetail) error {
		if current != original {
			if syntaxErr != nil {
				return exitErrorf(exitFailed, "Cannot merge your edits, because the file is not plain JSON. Nothing was changed.")
			}
			if err := mergeIntoFile(file, edited, original, current); err != nil {
				return err
			}
		}

		o.precondition = types.IfVersion(current.Stamp)
		if syntaxErr == nil && edited.ID(core.Root) != original.ID {
			o.precondition = types.IfAbsent // Another ID makes a copy, which must not replace anything.
		}
		return c.deploy(&deployOptions{releaseOptions: *o}, []string{file})
	})
}

// mergeIntoFile writes the user's edits of the original, together with the changes in current, to a file. After a conflict, the file
// has the user's values.
func mergeIntoFile(file string, edited definition, original, current *types.StatusDetail) error {
	base, theirs := schema.EscapeReferences(original.Definition), schema.EscapeReferences(current.Definition)
	merged, conflicts := editable.Merge(definition(base), edited, definition(theirs))

	var text bytes.Buffer
	if err := writeJSON(&text, merged.JSON()); err != nil {
		return err
	}
	if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
		return err
	}

	if len(conflicts) > 0 {
		return conflictError(current.ID, conflicts)
	}
	return nil
}
