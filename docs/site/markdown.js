import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { BASE, ROOT, resolveLink, SOURCE_URL, SOURCES } from './pages.js'

const TAB_TITLES = { js: 'JavaScript', ts: 'TypeScript', python: 'Python', java: 'Java' }

/** A markdown-it plugin that adapts VitePress to Markdown that was written for GitHub. */
export function githubMarkdown(md) {
  const { escapeHtml } = md.utils
  md.core.ruler.push('github', (state) => {
    const source = SOURCES.get(state.env.relativePath)
    if (!source) return
    for (const { children } of state.tokens) if (children) rewriteLinks(children, source)
    if (source.startsWith('docs/reference/')) addRowAnchors(state.tokens, /(alerts|http)\.md$/.test(source))
    if (/reference\/(configuration|metrics)\.md$/.test(source)) labelCells(state.tokens)
    groupTabs(state)
  })

  // In these pages, `<name>` is a placeholder.
  for (const rule of ['html_inline', 'html_block']) {
    md.renderer.rules[rule] = (tokens, index) => {
      const { content } = tokens[index]
      const isMarkup = /^\s*(&|<!--|<\/?(a|br|details|summary|kbd|sub|sup)[\s/>])/.test(content)
      return isMarkup ? content : escapeHtml(content)
    }
  }

  const fence = md.renderer.rules.fence
  md.renderer.rules.fence = (tokens, index, ...rest) => {
    const token = tokens[index]
    if (token.info === 'mermaid') return `<pre class="diagram">${escapeHtml(token.content)}</pre>`
    const file = /\bfile=(\S+)/.exec(token.info)?.[1]
    // The highlighter has no grammar for these languages.
    token.info = token.info.replace(/ \w+=\S+/g, '').replace(/^(promql|haproxy)/, 'text')
    const html = fence(tokens, index, ...rest)
    return file ? html.replace('<div', `<div data-file="${escapeHtml(file)}"`) : html
  }

  // Vue gets each page as a string, so it neither evaluates `{{ }}` nor spends time compiling the page.
  const render = md.render.bind(md)
  md.render = (text, env) => `<div v-html="${escapeHtml(JSON.stringify(render(text, env)))}"></div>`
}

function rewriteLinks(tokens, from) {
  for (const [index, token] of tokens.entries()) {
    const attribute = token.type === 'image' ? 'src' : 'href'
    const href = token.attrGet(attribute)
    if (!href || /^(#|[a-z]+:)/.test(href)) continue
    const { source, path, hash } = resolveLink(from, href)
    if (!existsSync(join(ROOT, source))) throw new Error(`${from}: ${href} does not exist`)
    if (path?.endsWith('.md')) {
      token.attrSet(attribute, `/${path}${hash}`)
    } else if (token.type === 'image') {
      token.attrSet(attribute, BASE + (path ?? source))
    } else if (path) {
      // VitePress does not rewrite a link that has a target.
      token.attrSet(attribute, BASE + path)
      token.attrSet('target', '_blank')
    } else if (SOURCE_URL) {
      token.attrSet(attribute, `${SOURCE_URL}/blob/HEAD/${source}${hash}`)
    } else {
      token.attrs = [['title', `${source} in the repository`]]
      token.tag = 'abbr'
      tokens.slice(index).find(({ type }) => type === 'link_close').tag = 'abbr'
    }
  }
}

/** Gives an anchor to each table row that defines a config, metric, route, problem type or alert, so that a search can lead to it. */
function addRowAnchors(tokens, hasPlainNames) {
  const pattern = hasPlainNames ? /^`([^`]+)`$/ : /^`(\w[^`]*[._/][^`]*)`$/
  const ids = new Set()
  for (const [index, token] of tokens.entries()) {
    const name = token.type === 'tr_open' && pattern.exec(tokens[index + 2].content)?.[1]
    if (!name) continue
    let id = `row-${name.replace(/\W+/g, '-').toLowerCase()}`
    while (ids.has(id)) id += '-1'
    ids.add(id)
    token.attrSet('id', id)
  }
}

/** Labels the cells of wide tables with their column's title. The style sheet shows these tables as lists. */
function labelCells(tokens) {
  let titles
  let column
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'table_open') titles = []
    if (token.type === 'tr_open') column = 0
    if (token.type === 'th_open') titles.push(tokens[index + 1].content)
    if (token.type === 'td_open' && titles.length > 3) token.attrSet('data-label', titles[column++])
  }
}

/** Turns adjacent code blocks in different SDK languages into tabs, which replace labels such as **Python**. */
function groupTabs({ tokens, Token }) {
  const titleOf = (token) => token?.type === 'fence' && TAB_TITLES[token.info.split(' ')[0]]
  // A paragraph has three tokens.
  const isLabel = (at) =>
    tokens[at]?.type === 'paragraph_open' &&
    /^\*\*\[?(\w+)(\]\(\S+\))?\*\*$/.exec(tokens[at + 1].content)?.[1] === (titleOf(tokens[at + 3]) || null)
  for (let start = 0; start < tokens.length; start++) {
    let end = start
    while (titleOf(tokens[end]) || isLabel(end)) end += isLabel(end) ? 4 : 1
    const blocks = tokens.slice(start, end).filter(titleOf)
    if (blocks.length > 1 && new Set(blocks.map(titleOf)).size === blocks.length) {
      for (const block of blocks) block.info += ` [${titleOf(block)}]`
      const open = new Token('container_code-group_open', 'div', 1)
      tokens.splice(start, end - start, open, ...blocks, new Token('container_code-group_close', 'div', -1))
      end = start + blocks.length + 1
    }
    start = end
  }
}
