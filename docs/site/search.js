/**
 * Returns the options of VitePress's local search, which uses MiniSearch. VitePress sends the source of each
 * function to the browser, unless its name starts with `_`. These functions must not refer to other code.
 */
export function searchOptions(summaries) {
  return {
    detailedView: true,
    _render: (text, env, md) => sectionsOf(md, md.parse(text, env), summaries.get(env.relativePath)),
    miniSearch: {
      _splitIntoSections: (_file, sections) => sections,
      options: {
        // A name such as `retention.ms` or `lock-held` matches as a whole, and by its parts.
        tokenize: (text) => [
          ...(text.match(/urn:millrace:problem:[\w-]+|\b[a-z]+(?:-[a-z]+)+/g) ?? []),
          ...(
            text
              .replace(/timezone/gi, 'time zone')
              .replace(/(io\.)?millrace(\.errors)?\.(?=[A-Z])/g, '')
              .match(/\w+(?:\.\w+)*/g) ?? []
          ).flatMap((word) => (/[._]/.test(word) ? [word, ...word.split(/[._]/)] : word)),
        ],
        processTerm: (term) => {
          // The errors of the Java SDK have the names of the others, apart from this suffix.
          const word = term.replace(/(?<=[a-z])Exception$/, 'Error').toLowerCase()
          if (/^(an?|and|are|can|do|does|for|how|i|in|is|it|my|of|on|or|the|to|what|with)$/.test(word))
            return null
          if (/[._:-]|^millrace./.test(word)) return word
          return word
            .replace(/(?<=..)ie[sd]$/, 'y')
            .replace(/(?<=..[^s])s$/, '')
            .replace(/(?<=.{4})(ing|ed|e)$/, '')
        },
      },
      searchOptions: {
        boost: { title: 3, titles: 1.5, text: 2 },
        boostTerm: (term) => (/[._:]/.test(term) ? 4 : 1),
        fuzzy: (term) => /^[a-z]{5,}$/.test(term) && 1,
        prefix: (term, index, terms) => /[._]/.test(term) || (index === terms.length - 1 && /\D/.test(term)),
        weights: { fuzzy: 0.03, prefix: 0.05 },
        boostDocument: (id, term, { title, titles }) => {
          if (/\/(internals\/adr\/|changelog\.|contents\.)/.test(id)) return 0.15
          if (/\/(internals\/|architecture\.|contributing\.|style\.)/.test(id)) return 0.3
          if (id.includes('#row-')) {
            // A plain word such as `conflict` is more often a topic of a guide than a problem type.
            const isName = title.toLowerCase() === term && /[._-]|^millrace/.test(term)
            return isName ? 3 : term === `urn:millrace:problem:${title}` ? 10 : 0.35
          }
          if (id.endsWith('/sdks.html#handle-errors') && /.error$/.test(term)) return 5
          if (id.includes('/reference/')) return 0.5
          const pageBoost = titles.length === 0 ? 1.3 : 1
          // The main guide of a service comes before its side topics.
          if (/\/guides\/(jobs|scheduling|rate-limiting|customer-webhooks|counters|locks)\./.test(id))
            return pageBoost * 1.4
          return pageBoost * (/\/(guides\/|operations\/|getting-started\.|install\.)/.test(id) ? 1 : 0.65)
        },
      },
    },
  }
}

function textOf(token) {
  if (token.children) return token.children.map(textOf).join('')
  if (token.type === 'softbreak') return ' '
  return token.type.startsWith('html') || token.info === 'mermaid' ? '' : token.content
}

/** Splits a page into search results: one for each heading, and one for each table row that has an anchor. */
function sectionsOf(md, tokens, summary = '') {
  const sections = []
  const titleOf = (token) => md.utils.escapeHtml(textOf(token).trim())
  let section
  let row
  for (const [index, token] of tokens.entries()) {
    const anchor = token.attrGet('id')
    if (token.type === 'heading_open') {
      const parents = section?.titles.slice(0, Number(token.tag[1]) - 1) ?? []
      section = { anchor, titles: [...parents, titleOf(tokens[index + 1])], text: section ? '' : summary }
      sections.push(section)
    } else if (token.type === 'tr_open' && anchor) {
      row = { anchor, titles: [...section.titles, titleOf(tokens[index + 2])], text: '' }
      if (section.anchor === 'problem-types') row.text = `urn:millrace:problem:${row.titles.at(-1)}`
      sections.push(row)
    } else if (token.type === 'tr_close') {
      row = undefined
    } else if (section) {
      const result = row ?? section
      result.text += ` ${textOf(token)}`
    }
  }
  return sections
}
