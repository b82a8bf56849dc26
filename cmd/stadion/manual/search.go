package manual

import (
	"cmp"
	"html/template"
	"math"
	"slices"
	"strings"
)

// Limits of a search.
const (
	maxTerms      = 12
	maxTermLength = 80 // in characters
	maxResults    = 30
	excerptWords  = 32
	leadingWords  = 8 // the number of words shown before the first match in an excerpt
)

// Parameters of the ranking, which is BM25F. A word in a body text of typical length has the weight 1.
const (
	headingWeight  = 5
	leadWeight     = 1 // added for the first sentence of a section
	titleWeight    = 2
	maxLeadWords   = 8
	typicalWords   = 60  // the typical number of keywords in a section
	saturation     = 1.5 // the weight at which a word reaches half of its highest score
	synonymFactor  = 0.7 // for a synonym of a word in the query
	prefixFactor   = 0.3 // for a word that only starts with a word in the query
	detailFactor   = 0.7 // for table rows and reference pages, which rank below the guides
	pairFactor     = 0.4 // for two words that are adjacent in the query and in the passage
	topicBonus     = 0.4 // added to the factor 1 if the query matches all words of the heading
	exactFactor    = 3   // for a heading that equals the query
	samePageFactor = 0.9 // for each better result on the same page
)

// passage is a searchable unit of the manual: a section of a page, or a row of a reference table.
type passage struct {
	page                  *page
	heading, anchor, text string
	aliases               string // other terms for the topic, which count like the heading
}

// posting holds the weighted number of occurrences of a word in a passage.
type posting struct {
	passage *passage
	weight  float64
}

// strength returns a value between 0 and 1 that grows with the weight.
func (p posting) strength() float64 { return p.weight / (p.weight + saturation) }

// searchIndex finds passages by their words.
type searchIndex struct {
	passages []*passage           // in navigation order
	stems    map[string]string    // the stem of each indexed word
	postings map[string][]posting // by stem, and by two adjacent stems with a space between them
}

func (x *searchIndex) add(p *passage) {
	x.passages = append(x.passages, p)

	body := keywords(p.text)
	x.addWords(p, body, 2*typicalWords/float64(typicalWords+max(len(body), typicalWords)))

	lead, _, _ := strings.Cut(p.text, ". ")
	x.addWords(p, body[:min(len(keywords(lead)), len(body), maxLeadWords)], leadWeight)

	x.addWords(p, keywords(p.heading+" "+p.aliases), headingWeight)
	x.addWords(p, keywords(p.page.Title), titleWeight)
}

func (x *searchIndex) addWords(p *passage, words []string, weight float64) {
	for i, word := range words {
		if x.stems[word] == "" {
			x.stems[word] = stem(word)
		}
		x.addWeight(p, x.stems[word], weight)
		if i > 0 {
			x.addWeight(p, x.stems[words[i-1]]+" "+x.stems[word], weight)
		}
	}
}

func (x *searchIndex) addWeight(p *passage, key string, weight float64) {
	list := x.postings[key]
	if len(list) > 0 && list[len(list)-1].passage == p {
		list[len(list)-1].weight += weight
	} else {
		x.postings[key] = append(list, posting{p, weight})
	}
}

// searchTerms returns the keywords of a query, within the limits of a search.
func searchTerms(query string) []string {
	terms := keywords(query)
	terms = terms[:min(len(terms), maxTerms)]
	for i, term := range terms {
		characters := []rune(term)
		terms[i] = string(characters[:min(len(characters), maxTermLength)])
	}
	return terms
}

// expand returns the stems that match a term, each with the factor for its score.
func (x *searchIndex) expand(term string) map[string]float64 {
	factors := map[string]float64{}
	for word, key := range x.stems {
		if strings.HasPrefix(word, term) {
			factors[key] = prefixFactor
		}
	}

	own := stem(term)
	for _, group := range synonyms {
		words := strings.Fields(group)
		if slices.ContainsFunc(words, func(word string) bool { return stem(word) == own }) {
			for _, word := range words {
				factors[stem(word)] = synonymFactor
			}
		}
	}

	factors[own] = 1
	return factors
}

// rarity returns the inverse document frequency of a stem.
func (x *searchIndex) rarity(key string) float64 {
	return math.Log(1 + float64(len(x.passages))/float64(1+len(x.postings[key])))
}

// score returns the relevance of each passage that matches a word of the query, and the set of the matching stems.
func (x *searchIndex) score(query string) (map[*passage]float64, map[string]bool) {
	scores := map[*passage]float64{}
	matched := map[string]bool{}
	terms := searchTerms(query)
	for i, term := range terms {
		best := map[*passage]float64{}
		for key, factor := range x.expand(term) {
			matched[key] = true
			rarity := min(x.rarity(key), x.rarity(stem(term))) // A rare synonym must not outrank the term itself.
			for _, hit := range x.postings[key] {
				best[hit.passage] = max(best[hit.passage], factor*rarity*hit.strength())
			}
		}

		for p, score := range best {
			scores[p] += score
		}

		if i > 0 {
			pair := stem(terms[i-1]) + " " + stem(term)
			for _, hit := range x.postings[pair] {
				scores[hit.passage] += pairFactor * x.rarity(pair) * hit.strength()
			}
		}
	}

	phrase := normalize(query)
	for _, p := range x.passages {
		heading := normalize(p.heading)
		if phrase != "" && (heading == phrase || heading == "stadion "+phrase) {
			scores[p] = exactFactor * max(scores[p], 1) // The heading may consist of stop words, like "stadion why".
		} else if scores[p] > 0 {
			scores[p] *= x.topicFactor(p, matched)
		}
	}
	return scores, matched
}

// topicFactor favors the sections of guides, and headings that contain few words besides the matched stems.
func (x *searchIndex) topicFactor(p *passage, matched map[string]bool) float64 {
	factor := 1.0
	words := keywords(p.heading)
	for _, word := range words {
		if matched[x.stems[word]] {
			factor += topicBonus / float64(max(len(words), 2))
		}
	}

	if strings.HasPrefix(p.anchor, "row-") || strings.HasPrefix(p.page.Name, "reference-") {
		factor *= detailFactor
	}
	return factor
}

type searchResult struct {
	URL, PageTitle, Heading string
	Excerpt                 template.HTML
}

// search returns the passages that are most relevant to a question or to keywords, and the total number of matches.
func (x *searchIndex) search(query string) (results []searchResult, total int) {
	scores, matched := x.score(query)
	matches := slices.DeleteFunc(slices.Clone(x.passages), func(p *passage) bool { return scores[p] == 0 })
	byScore := func(a, b *passage) int { return cmp.Compare(scores[b], scores[a]) }
	slices.SortStableFunc(matches, byScore)

	better := map[*page]float64{}
	for _, p := range matches {
		scores[p] *= math.Pow(samePageFactor, better[p.page])
		better[p.page]++
	}
	slices.SortStableFunc(matches, byScore)

	for _, p := range matches[:min(len(matches), maxResults)] {
		results = append(results, searchResult{
			URL:       strings.TrimSuffix(p.page.URL()+"#"+p.anchor, "#"),
			PageTitle: p.page.Title,
			Heading:   p.heading,
			Excerpt:   x.excerpt(p.text, matched),
		})
	}
	return results, len(matches)
}

// excerpt returns the words of text around the first match, and highlights the words that have a matching stem.
func (x *searchIndex) excerpt(text string, matched map[string]bool) template.HTML {
	isMatch := func(word string) bool {
		return slices.ContainsFunc(keywords(word), func(part string) bool { return matched[x.stems[part]] })
	}
	words := strings.Fields(text)
	start := max(0, slices.IndexFunc(words, isMatch)-leadingWords)
	end := min(len(words), start+excerptWords)

	var parts []string
	if start > 0 {
		parts = append(parts, "…")
	}
	for _, word := range words[start:end] {
		if escaped := template.HTMLEscapeString(word); isMatch(word) {
			parts = append(parts, "<mark>"+escaped+"</mark>")
		} else {
			parts = append(parts, escaped)
		}
	}
	if end < len(words) {
		parts = append(parts, "…")
	}
	return template.HTML(strings.Join(parts, " "))
}
