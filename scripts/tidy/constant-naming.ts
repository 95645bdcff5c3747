import { isTest, KAFKA_LIMITS, matches } from './layering-config.ts'
import { type Finding, lineOf, type SourceFile } from './source-file.ts'

const VERSION_COMPARED = /[vV]ersion\s*(?:<=?|>=?)\s*([A-Z][A-Z0-9_]+)\b/g

const LIMIT =
  /\b(?:const|let|readonly|static)\s+#?((?:MAX|MIN)_\w+|(?:max|min)[A-Z]\w*|\w+(?:_LIMIT|Limit))\b(?:: number)?(?: =(?!.*=>)|\n)/g

/** Checks the naming conventions for API version constants and numeric limits. */
export function checkNames({ path, code, lineStarts }: SourceFile): Finding[] {
  if (matches(path, ['src/protocol/generated/'])) return []
  const findings: Finding[] = []
  for (const match of code.matchAll(VERSION_COMPARED)) {
    if (match[1]!.endsWith('_SINCE')) continue
    const message = `${match[1]}: name the first version that has the feature, with the suffix _SINCE`
    findings.push({ path, line: lineOf(lineStarts, match.index), rule: 'version-name', message })
  }
  for (const match of isTest(path) ? [] : code.matchAll(LIMIT)) {
    const name = match[1]!
    if (KAFKA_LIMITS.some((known) => name.startsWith(known))) continue
    const message = `${name}: the name of a limit must end in Max or Min`
    findings.push({ path, line: lineOf(lineStarts, match.index), rule: 'limit-name', message })
  }
  return findings
}
