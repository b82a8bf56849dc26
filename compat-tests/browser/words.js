// Returns "ALL IN_SENTENCES": the number of words with two or more letters that the first screen shows, and the number of those
// that are part of a sentence. A sentence has at least three words and ends with a period. A log has no sentences.
(() => {
  const sentences = new Map();
  let all = 0;
  const walker = document.createTreeWalker(document.querySelector("dialog[open]") ?? document.querySelector("main"), NodeFilter.SHOW_TEXT);
  for (let node; node = walker.nextNode();) {
    const parent = node.parentElement;
    if (!parent.checkVisibility() || parent.closest(".sr, textarea")) continue;

    for (const word of node.data.matchAll(/\S+/g)) {
      const range = new Range();
      range.setStart(node, word.index);
      range.setEnd(node, word.index + word[0].length);
      const box = range.getBoundingClientRect();
      if (!/\p{L}.*\p{L}/u.test(word[0]) || !box.width || box.bottom > innerHeight) continue;

      all++;
      const block = parent.closest("p, summary, h2 > span, h2, small, dd");
      if (block && !parent.closest(".log") && /\S+\s+\S+\s+\S+\.(\s|$)/.test(block.innerText)) sentences.set(block, (sentences.get(block) ?? 0) + 1);
    }
  }
  return all + " " + [...sentences.values()].reduce((sum, n) => sum + n, 0);
})()
