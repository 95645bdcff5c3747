import { DATA_PLANE, DATA_PLANE_EXCEPTIONS, EDGES, isTest, matches, OUTSIDE } from './layering-config.ts'
import { type Finding, lineOf, type SourceFile } from './source-file.ts'

interface BannedCall {
  readonly name: string
  readonly pattern: RegExp
  readonly advice: string
}

/** Platform APIs that only the files in `EDGES` may call. Other code uses an injected interface. */
const PLATFORM_CALLS: readonly BannedCall[] = [
  {
    name: 'clock',
    pattern: /\bDate\s*\.\s*now\b|\bnew\s+Date\s*\(\s*\)|\bperformance\s*\.\s*now\b/g,
    advice: 'take the time from the Environment port',
  },
  {
    name: 'random',
    pattern: /\bMath\s*\.\s*random\b|\brandomUUID\b/g,
    advice: 'get random values from the Environment port',
  },
  {
    name: 'timer',
    pattern: /(?<![.\w$])(?:setTimeout|setInterval|setImmediate)\b/g,
    advice: 'set timers through the Environment port',
  },
  {
    name: 'process',
    pattern: /(?<![.\w$])process\s*\.\s*(?!nextTick)\w+/g,
    advice: 'access process only in the CLI',
  },
  {
    name: 'next-tick',
    pattern: /\bprocess\s*\.\s*nextTick\b/g,
    advice: 'queueMicrotask, or change state synchronously',
  },
  {
    name: 'console',
    pattern: /(?<![.\w$])console\s*\.\s*\w+/g,
    advice: 'use the Logger port',
  },
]

const DATA_PLANE_CALLS: readonly BannedCall[] = [
  {
    name: 'buffer-concat',
    pattern: /\bBuffer\s*\.\s*concat\b/g,
    advice: 'keep the parts, or fill one buffer of the known size',
  },
  {
    name: 'bigint',
    pattern: /\bBigInt\b|\bbigint\b|\b\d[\d_]*n\b|\b(?:read|write)Big\w+/g,
    advice: 'int64 is a number here: see base/bytes.ts',
  },
]

/** The code that reads partitions for clients and services. It must see archived records too. */
const PARTITION_READERS = /^src\/broker\/(?:api|metrics|mirror|service-host|share)\//

const LOCAL_LOG: BannedCall = {
  name: 'local-log',
  pattern:
    /\blog\s*\.\s*(?:startOffset\w*|offsetForTimestamp|maxTimestampOffset)\b|\bstartOffset\b[^{}]*\}\s*=\s*(?:[\w.#]+\.)?log\b|\breplica\s*\.\s*deleteBefore\b/g,
  advice: 'ignores the archive of a tiered topic: use the member of Partition with that name',
}

const EVERYWHERE: readonly BannedCall[] = [
  {
    name: 'any',
    pattern: /(?:[:<,|&]|\bas|=>|\bextends|\bis)\s*any\b(?!\s*[(:.?])/g,
    advice: 'use a specific type, or narrow unknown',
  },
]

const IN_TESTS: readonly BannedCall[] = [
  {
    name: 'focused-test',
    pattern: /\b(?:it|test|describe|suite|bench)\s*\.\s*(?:only|skip|todo)\b/g,
    advice: 'do not commit focused or skipped tests',
  },
]

/** Returns the pattern for a call permission named in `EDGES`. */
export function callPattern(name: string): RegExp {
  const call = [...PLATFORM_CALLS, ...DATA_PLANE_CALLS].find((known) => known.name === name)
  return call === undefined ? /(?!)/ : new RegExp(call.pattern.source)
}

/** Reports calls and types that are banned in this file. */
export function checkCalls(file: SourceFile): Finding[] {
  const inTest = isTest(file.path)
  const banned = [...EVERYWHERE]
  if (inTest) banned.push(...IN_TESTS)
  else if (!matches(file.path, OUTSIDE)) {
    const permitted = EDGES.filter((edge) => matches(file.path, edge.files)).flatMap(
      (edge) => edge.calls ?? [],
    )
    const restricted =
      matches(file.path, DATA_PLANE) && !matches(file.path, DATA_PLANE_EXCEPTIONS)
        ? [...PLATFORM_CALLS, ...DATA_PLANE_CALLS]
        : PLATFORM_CALLS
    banned.push(...restricted.filter((call) => !permitted.includes(call.name)))
  }
  if (!inTest && PARTITION_READERS.test(file.path) && /\bPartition\b/.test(file.code)) banned.push(LOCAL_LOG)
  const findings: Finding[] = []
  const report = (at: number, rule: string, message: string): void => {
    findings.push({ path: file.path, line: lineOf(file.lineStarts, at), rule, message })
  }
  for (const call of banned) {
    for (const match of file.code.matchAll(call.pattern)) {
      report(match.index, call.name, `${match[0].trim()}: ${call.advice}`)
    }
  }
  for (const match of file.comments.matchAll(/@ts-(?:ignore|expect-error|nocheck)/g)) {
    report(match.index, 'ts-ignore', `${match[0]}: fix the type error instead`)
  }
  return findings
}
