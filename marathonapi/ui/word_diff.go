package ui

import (
	"html/template"
	"regexp"
	"strings"
)

// maxComparedWords limits the table of a comparison, whose size is quadratic.
const maxComparedWords = 400

var wordPattern = regexp.MustCompile(`(?s)\pN+(?:[.,]\pN+)+|[\pL\pN]+|.`)

// markChanges escapes a value and highlights the words that the other value lacks. It highlights nothing if the values
// have little in common.
func markChanges(value, other string) template.HTML {
	words, otherWords := wordPattern.FindAllString(value, -1), wordPattern.FindAllString(other, -1)
	if max(len(words), len(otherWords)) > maxComparedWords {
		return template.HTML(template.HTMLEscapeString(value))
	}

	isShared, sharedCount := findSharedWords(words, otherWords)
	areSimilar := 4*sharedCount >= len(words)+len(otherWords) // They share half of their words.

	var out strings.Builder
	for n, word := range words {
		word = template.HTMLEscapeString(word)
		if areSimilar && !isShared[n] {
			word = "<mark>" + word + "</mark>"
		}
		out.WriteString(word)
	}
	return template.HTML(strings.ReplaceAll(out.String(), "</mark><mark>", ""))
}

// findSharedWords marks the words of a that belong to a longest common subsequence of a and b, and returns their number.
func findSharedWords(a, b []string) (isShared []bool, count int) {
	// lengths[i][j] is the length of that subsequence for a[:i] and b[:j].
	lengths := make([][maxComparedWords + 1]uint16, len(a)+1)
	for i := range a {
		for j := range b {
			lengths[i+1][j+1] = max(lengths[i][j+1], lengths[i+1][j])
			if a[i] == b[j] {
				lengths[i+1][j+1] = lengths[i][j] + 1
			}
		}
	}

	isShared = make([]bool, len(a))
	for i, j := len(a), len(b); lengths[i][j] > 0; {
		switch lengths[i][j] {
		case lengths[i-1][j]:
			i--
		case lengths[i][j-1]:
			j--
		default:
			i, j = i-1, j-1
			isShared[i] = true
		}
	}
	return isShared, int(lengths[len(a)][len(b)])
}

// diffLine escapes a line of a unified diff and marks it as removed, added or unchanged. The style sheet restores the sign.
func diffLine(line string) template.HTML {
	element := "div"
	if text, isRemoved := strings.CutPrefix(line, "-"); isRemoved {
		element, line = "del", text
	} else if text, isAdded := strings.CutPrefix(line, "+"); isAdded {
		element, line = "ins", text
	} else if strings.HasPrefix(line, " ") {
		line = " " + line // A sign is followed by a space.
	}
	return template.HTML("<" + element + ">" + template.HTMLEscapeString(line) + "</" + element + ">")
}
