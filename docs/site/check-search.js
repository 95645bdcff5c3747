// Searches the built index for the identifiers that users paste, and checks that the first result explains each.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import MiniSearch from 'minisearch'
import { OUTPUT, ROOT } from './pages.js'
import { searchOptions } from './search.js'

const chunks = join(OUTPUT, 'assets/chunks')
const chunk = readdirSync(chunks).find((name) => name.startsWith('@localSearchIndex'))
const { default: json } = await import(
  `data:text/javascript;base64,${readFileSync(join(chunks, chunk), 'base64')}`
)
const { miniSearch } = searchOptions()
const index = MiniSearch.loadJSON(json, {
  fields: ['title', 'titles', 'text'],
  storeFields: ['title', 'titles'],
  searchOptions: miniSearch.searchOptions,
  ...miniSearch.options,
})

/** Returns the first group of each match in the files below `folder` whose paths match `paths`. */
function namesIn(folder, paths, pattern) {
  const names = readdirSync(join(ROOT, folder), { recursive: true })
    .filter((path) => paths.test(path))
    .flatMap((path) => [...readFileSync(join(ROOT, folder, path), 'utf8').matchAll(pattern)])
  if (names.length === 0) throw new Error(`found no names in ${folder}`)
  return [...new Set(names.map(([, name]) => name))]
}

const problems = [
  ...namesIn('src', /(?<!\.test)\.ts$/, /([a-z-]+)(?:'?: \{|',)\s+status: \d{3},\s+title:/g).filter(
    // These are the suffixes of the types for idempotency keys.
    (name) => !['reused', 'in-progress', 'response-lost', 'superseded', 'too-many'].includes(name),
  ),
  ...namesIn('docs/reference', /^http\.md$/, /^\| `([a-z-]+)` \| \d/gm),
  'idempotency-key-reused',
]
const rows = [
  ...problems.filter((name) => name.includes('-')),
  ...namesIn('deploy', /prometheus-alerts\.yml$/, /- alert: (\w+)/g),
  ...namesIn('docs/reference', /^(configuration|metrics)\.md$/, /^\| `(\w+[._][\w.]+)` \|/gm),
]
const errors = namesIn('docs/guides', /^sdks\.md$/, /^\| `(\w+)Error` /gm)
const cases = [
  ...rows.map((name) => [name, ({ title }) => title === name]),
  ...problems.map((name) => [`urn:millrace:problem:${name}`, ({ title }) => title === name]),
  ...errors.flatMap((name) =>
    [`${name}Error`, `io.millrace.${name}Exception`].map((query) => [
      query,
      ({ id }) => id.endsWith('/sdks.html#handle-errors'),
    ]),
  ),
]
const failed = cases.filter(([query, isExpected]) => !index.search(query).slice(0, 1).some(isExpected))
for (const [query] of failed) console.error(`the search for ${query} leads to ${index.search(query)[0]?.id}`)
console.log(`checked ${cases.length} searches, ${failed.length} failed`)
if (failed.length > 0) process.exitCode = 1
