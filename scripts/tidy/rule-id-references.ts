import type { TextFile } from './markdown-checks.ts'
import { type Finding, lineOf, type SourceFile } from './source-file.ts'

const PAGE = 'docs/internals/rules.md'
const RULE = /\b[A-H]\d{1,2}\b/g
const ROW = /^\| ([A-H]\d{1,2}) +\|(.*)$/gm

/**
 * Cross-checks rule IDs against docs/internals/rules.md. Every cited rule must have a row, every row must be
 * cited, and every test listed in a row must cite that rule.
 */
export function checkRules(files: readonly TextFile[], sources: readonly SourceFile[]): Finding[] {
  const citations = [...sources.flatMap(citationsOf), ...files.flatMap(scenarioCitations)]
  const cited = new Set(citations.map(({ name }) => name))
  const citedIn = new Set(citations.map(({ name, path }) => `${name} ${path}`))
  const page = files.find(({ path }) => path === PAGE)?.text ?? ''
  const rows = new Set<string>()
  const findings: Finding[] = []
  for (const match of page.matchAll(ROW)) {
    const name = match[1]!
    const line = page.slice(0, match.index).split('\n').length
    const report = (message: string): void => void findings.push({ path: PAGE, line, rule: 'rule', message })
    if (rows.has(name)) report(`${name} has two rows`)
    if (!cited.has(name)) report(`${name} is never cited`)
    for (const [, path] of match[2]!.matchAll(/`((?:src|test)\/[^`]+)`/g)) {
      if (!citedIn.has(`${name} ${path}`)) report(`${path} does not cite ${name}`)
    }
    rows.add(name)
  }
  for (const { name, path, line } of citations) {
    if (!rows.has(name)) findings.push({ path, line, rule: 'rule', message: `${name} has no row in ${PAGE}` })
  }
  return findings
}

interface Citation {
  readonly name: string
  readonly path: string
  readonly line: number
}

/** Finds rule IDs in comments, and in the strings of test files, such as test titles. */
function citationsOf({ path, text, code, comments, lineStarts }: SourceFile): Citation[] {
  if (!/^(?:src|bin|test)\//.test(path)) return []
  const searched = path.endsWith('.test.ts') ? text : comments
  return [...searched.matchAll(RULE)]
    .filter(({ index }) => code[index] === ' ')
    .map((match) => ({ name: match[0], path, line: lineOf(lineStarts, match.index) }))
}

function scenarioCitations({ path, text }: TextFile): Citation[] {
  if (!/^test\/integration\/scenario\/.*\.txt$/.test(path)) return []
  return text
    .split('\n')
    .flatMap((content, index) =>
      content.startsWith('#')
        ? [...content.matchAll(RULE)].map((match) => ({ name: match[0], path, line: index + 1 }))
        : [],
    )
}
