// Maps the repository's files to the site's pages. A "source" is a path relative to the repository's root.
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

const SITE = fileURLToPath(new URL('.', import.meta.url))
export const ROOT = join(SITE, '../..')
export const STAGED = join(SITE, 'dist/staged')
export const OUTPUT = join(SITE, 'dist/html')
export const BASE = posix.join('/', process.env.SITE_BASE ?? '', '/')
export const SOURCE_URL = process.env.SOURCE_URL

const INDEX = 'docs/README.md'
const ROOT_PAGES = ['README', 'ARCHITECTURE', 'CONTRIBUTING', 'STYLE', 'SECURITY', 'CHANGELOG']

function listFiles(folder) {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const source = `${folder}/${entry.name}`
    if (source === 'docs/site' || entry.name.startsWith('.')) return []
    return entry.isDirectory() ? listFiles(source) : [source]
  })
}

function sitePathOf(source) {
  if (source === INDEX) return 'contents.md'
  return source
    .replace(/^docs\//, '')
    .replace(/README\.md$/, 'index.md')
    .toLowerCase()
}

/** The path in the site of each page, image and download, by source. */
export const SITE_PATHS = new Map(
  [...ROOT_PAGES.map((name) => `${name}.md`), ...listFiles('docs')].map((source) => [
    source,
    sitePathOf(source),
  ]),
)
export const SOURCES = new Map([...SITE_PATHS].map(([source, path]) => [path, source]))

/** Resolves a relative link in the file `from`. `path` is undefined if the target is not part of the site. */
export function resolveLink(from, href) {
  const [file, anchor] = href.split('#')
  const source = posix.join(posix.dirname(from), file)
  const path = SITE_PATHS.get(source) ?? SITE_PATHS.get(posix.join(source, 'README.md'))
  return { source, path, hash: anchor ? `#${anchor}` : '' }
}

/**
 * Builds the sidebar from the index: its headings are groups, and the links in its lists are entries. Also
 * returns each page's list item, for the search. Throws if a page for users is missing.
 */
export function readIndex() {
  const groups = []
  const summaries = new Map()
  const markdown = readFileSync(join(ROOT, INDEX), 'utf8').replace(/\n +/g, ' ')
  let group
  for (const line of markdown.split('\n')) {
    const heading = /^(###?) (.+)/.exec(line)
    if (heading) {
      group = { text: heading[2], collapsed: groups.length > 0, items: [] }
      const siblings = heading[1] === '##' ? groups : groups.at(-1).items
      siblings.push(group)
    }
    if (!group || !/^(-|\d+\.) /.test(line)) continue
    for (const [, title, href, description = ''] of line.matchAll(/\[([^\]]+)\]\(([^):]+)\)(:[^[]+)?/g)) {
      const { path, hash } = resolveLink(INDEX, href)
      if (!path?.endsWith('.md')) continue
      const text = title.replace(/^[a-z]/, (letter) => letter.toUpperCase()).replaceAll('`', '')
      group.items.push({ text, link: `/${path.replace(/(?<=^|\/)index\.md$/, '')}${hash}` })
      if (!hash) summaries.set(path, text + description)
    }
  }
  const missing = [...SITE_PATHS.keys()].filter(
    (source) => /^docs\/(?!internals\/|README).*\.md$/.test(source) && !summaries.has(sitePathOf(source)),
  )
  if (missing.length > 0) throw new Error(`add these pages to a list in ${INDEX}: ${missing.join(', ')}`)
  return { sidebar: groups, summaries }
}
