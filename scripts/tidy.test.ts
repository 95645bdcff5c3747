import { describe, expect, it } from 'vitest'
import { checkComplexityExemptions } from './tidy/complexity-exemptions.ts'
import { findFunctions } from './tidy/function-length-and-docstrings.ts'
import { parseSource } from './tidy/source-file.ts'
import { staleRows, unlistedFolders, unusedPermissions } from './tidy/stale-layering-config.ts'
import { tidy } from './tidy.ts'

const PACKAGES = { dependencies: new Set(['lz4', '@node-rs/crc32']), devDependencies: new Set(['vitest']) }

/**
 * Lints the given files. Returns each finding as `line rule` for one file, or `path line rule` for several.
 */
function lint(files: Record<string, string> | string, path = 'src/broker/thing.ts'): string[] {
  if (typeof files === 'string') {
    return tidy([{ path, text: files }], PACKAGES).map(({ line, rule }) => `${line} ${rule}`)
  }
  const list = Object.entries(files).map(([name, text]) => ({ path: name, text }))
  return tidy(list, PACKAGES).map((finding) => `${finding.path} ${finding.line} ${finding.rule}`)
}

const importing = (specifier: string): string => `import { x } from '${specifier}'\nx()\n`

it('does not apply the rules for source code to examples', () => {
  expect(lint(`${importing('next')}console.log(process.env)\n`, 'examples/nextjs/worker.ts')).toEqual([])
})

it('rejects code that is packed to save lines', () => {
  expect(lint('f({ ...{ a, b }, c })\nlet [x, y] = [g([1]), 2]\n')).toEqual(['1 packing', '2 packing'])
  expect(lint('f({ ...(a && { a }) })\nconst [x, y] = [1, 2].map(g)\n')).toEqual([])
})

it('accepts exactly the listed exemptions from the limit on complexity', () => {
  const suppression = '// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: why\n'
  const check = (count: number) =>
    checkComplexityExemptions(
      [
        { path: 'scripts/tidy/complexity-exemptions.ts', text: '' },
        { path: 'src/a.ts', text: suppression.repeat(count) },
      ],
      ['src/a.ts'],
    ).map(({ line, message }) => `${line} ${message}`)
  expect(check(0)).toEqual(['1 src/a.ts needs no exemption: delete its row'])
  expect(check(1)).toEqual([])
  expect(check(2)).toEqual(['2 simplify the function instead of suppressing the limit'])
})

describe('layering', () => {
  it('rejects an import that violates the layering', () => {
    expect(lint(importing('../broker/broker.ts'), 'src/base/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../storage/log.ts'), 'src/protocol/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../protocol/reader.ts'), 'src/raft/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../protocol/reader.ts'), 'src/storage/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../api/data/produce.ts'), 'src/broker/net/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../net/connection.ts'), 'src/broker/partition/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../../cli/program.ts'), 'src/broker/startup/thing.ts')).toEqual(['1 layering'])
    for (const folder of ['auth', 'service-host'])
      expect(lint(importing('../startup/broker.ts'), `src/broker/${folder}/thing.ts`)).toEqual(['1 layering'])
    expect(lint(importing('../locks/service.ts'), 'src/endpoint/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../../bench/main.ts'), 'src/broker/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../../client/cluster.ts'), 'src/broker/net/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../../extensions/locks/machine.ts'), 'src/broker/api/thing.ts')).toEqual([
      '1 layering',
    ])
  })

  it('requires pure manifests, but not pure services, if a state machine reads the list of services', () => {
    const impure = 'await x()\n'
    const files = {
      'src/broker/metadata/a.ts': `${importing('../../extensions/services.ts')}class A implements StateMachine<B> {}\n`,
      'src/extensions/services.ts': `${importing('./locks/manifest.ts')}await import('./locks/service.ts')\n`,
      'src/extensions/locks/manifest.ts': impure,
      'src/extensions/locks/service.ts': impure,
    }
    expect(lint(files)).toEqual(['src/extensions/locks/manifest.ts 1 pure'])
  })

  it('keeps the files of a service private', () => {
    const manifest = importing('../../extensions/locks/manifest.ts')
    for (const folder of ['broker/startup', 'security/acl', 'extensions/counters'])
      expect(lint(manifest, `src/${folder}/thing.ts`)).toEqual(['1 layering'])
    for (const folder of ['cli/lock', 'extensions/locks'])
      expect(lint(manifest, `src/${folder}/thing.ts`)).toEqual([])
    const declarations = importing('../../extensions/service-topics-and-configs.ts')
    expect(lint(declarations, 'src/security/acl/thing.ts')).toEqual([])
    for (const folder of ['model/security', 'protocol/scram', 'state-machine/service'])
      expect(lint(declarations, `src/${folder}/thing.ts`)).toEqual(['1 layering'])
  })

  it('lets only the scheduler import the job queues, and not the reverse', () => {
    expect(lint(importing('../jobs/a.ts'), 'src/extensions/scheduler/thing.ts')).toEqual([])
    expect(lint(importing('../jobs/a.ts'), 'src/extensions/locks/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../scheduler/a.ts'), 'src/extensions/jobs/thing.ts')).toEqual(['1 layering'])
  })

  it('rejects imports from a higher, equal or unlisted top-level folder', () => {
    expect(lint(importing('../broker/a.ts'), 'src/embedded/thing.ts')).toEqual([])
    expect(lint(importing('../embedded/a.ts'), 'src/broker/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../backup/a.ts'), 'src/embedded/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../unlisted/a.ts'), 'src/embedded/thing.ts')).toEqual(['1 layering'])
  })

  it('accepts imports from permitted layers', () => {
    expect(lint(importing('../base/bytes.ts'), 'src/protocol/thing.ts')).toEqual([])
    expect(lint(importing('../protocol/record-batch.ts'), 'src/storage/thing.ts')).toEqual([])
    expect(lint(importing('../extensions/locks/machine.ts'), 'src/broker/startup/broker.ts')).toEqual([])
    expect(lint(importing('../../partition/partition.ts'), 'src/broker/api/data/thing.ts')).toEqual([])
  })

  it('detects re-exports and type, multiline and dynamic imports', () => {
    const path = 'src/base/thing.ts'
    expect(lint(`export { a } from '../raft/raft.ts'\n`, path)).toEqual(['1 layering'])
    expect(lint(`export * from '../raft/raft.ts'\n`, path)).toEqual(['1 layering'])
    expect(lint(`import type {\n  A,\n  B,\n} from '../raft/raft.ts'\n`, path)).toEqual(['1 layering'])
    expect(lint(`const a = await import('../raft/raft.ts')\n`, path)).toEqual(['1 layering'])
  })

  it('ignores imports in comments and strings', () => {
    const path = 'src/base/thing.ts'
    expect(lint(`// import { a } from '../raft/raft.ts'\n`, path)).toEqual([])
    expect(lint(`const a = "import { a } from '../raft/raft.ts'"\n`, path)).toEqual([])
  })

  it('reports test-only files in src, and product code that imports test helpers', () => {
    const used = { 'src/base/a.ts': 'const a = 1\n', 'src/base/a.test.ts': importing('./a.ts') }
    expect(lint(used)).toEqual(['src/base/a.ts 1 only-tested'])
    expect(lint({ ...used, 'src/base/b.ts': importing('./a.ts') })).toEqual([])
    expect(lint(importing('../../test/support/turns.ts'), 'src/base/thing.ts')).toEqual(['1 layering'])
    expect(lint(importing('../../test/support/turns.ts'), 'src/base/thing.test.ts')).toEqual([])
  })

  it('reports import cycles, including through type imports', () => {
    const files = {
      'src/base/a.ts': `import { b } from './b.ts'\n`,
      'src/base/b.ts': `import { c } from './c.ts'\n`,
      'src/base/c.ts': `import type { A } from './a.ts'\n`,
    }
    expect(lint(files)).toEqual(['src/base/c.ts 1 cycle'])
  })

  it('allows node: modules only in listed edge files', () => {
    expect(lint(importing('node:fs'), 'src/broker/coordinator/thing.ts')).toEqual(['1 edge'])
    expect(lint(importing('node:crypto'), 'src/base/environment.ts')).toEqual([])
    expect(lint(importing('node:fs'), 'src/broker/coordinator/thing.test.ts')).toEqual([])
    expect(lint(importing('node:fs'), 'bench/thing.ts')).toEqual([])
  })

  it('rejects undeclared packages, and dev dependencies in shipped code', () => {
    expect(lint(importing('left-pad'))).toEqual(['1 package'])
    expect(lint(importing('vitest'))).toEqual(['1 package'])
    expect(lint(importing('vitest'), 'src/broker/thing.test.ts')).toEqual([])
    expect(lint(importing('@node-rs/crc32/sub'))).toEqual([])
  })
})

describe('banned calls', () => {
  it.each([
    ['Date.now()', 'clock'],
    ['new Date()', 'clock'],
    ['performance.now()', 'clock'],
    ['Math.random()', 'random'],
    ['setTimeout(f, 1)', 'timer'],
    ['setInterval(f, 1)', 'timer'],
    ['process.exit(1)', 'process'],
    ['process.nextTick(f)', 'next-tick'],
    ['console.log(1)', 'console'],
  ])('rejects %s outside edge files', (call, rule) => {
    expect(lint(`const x = ${call}\n`)).toEqual([`1 ${rule}`])
    expect(lint(`const x = ${call}\n`, 'bench/thing.ts')).toEqual([])
    expect(lint(`const x = '${call}' // ${call}\n`)).toEqual([])
  })

  it.each(['p.log.startOffset', 'p.replica.deleteBefore(1)', 'const { startOffset } = p.log'])(
    'rejects %s in code that must see archived records',
    (code) => {
      const text = `function f(p: Partition) { ${code} }\n`
      expect(lint(text, 'src/broker/share/a.ts')).toEqual(['1 local-log'])
      expect(lint(text, 'src/broker/partition/a.ts')).toEqual([])
    },
  )

  it('distinguishes template expressions from template text', () => {
    expect(lint(`const x = \`at \${Date.now()}\`\n`)).toEqual(['1 clock'])
    expect(lint(`const x = \`at Date.now() \${y} Date.now()\`\n`)).toEqual([])
  })

  it('handles quotes in regular expressions', () => {
    expect(lint(`const x = /['"\`]/\nconst y = Date.now()\n`)).toEqual(['2 clock'])
    expect(lint(`const x = a / b\nconst y = 'Date.now()' / 2\n`)).toEqual([])
  })

  it.each(['a++', 'a[0]!'])('reads a slash after %s as a division', (operand) => {
    expect(lint(`const x = ${operand} / Date.now() / 2\n`)).toEqual(['1 clock'])
  })

  it('accepts new Date(ms) and properties named like banned globals', () => {
    expect(lint('const x = new Date(ms)\nenvironment.setTimeout(f)\nthis.process.end()\n')).toEqual([])
  })

  it('rejects Buffer.concat and bigint in the data plane', () => {
    const text = 'const x = Buffer.concat(parts)\nconst y = 12n\nconst z = buffer.readBigInt64BE(0)\n'
    expect(lint(text, 'src/storage/thing.ts')).toEqual(['1 buffer-concat', '2 bigint', '3 bigint'])
    expect(lint(text, 'src/broker/metadata/thing.ts')).toEqual([])
  })

  it('rejects any and ts-ignore everywhere', () => {
    expect(lint('const x: any = 1\n')).toEqual(['1 any'])
    expect(lint('const x = y as any\n', 'test/thing.ts')).toEqual(['1 any'])
    expect(lint('const x: Map<string, any> = y\n')).toEqual(['1 any'])
    expect(lint('const x: any[] = y\n')).toEqual(['1 any'])
    expect(lint(`// ${'@ts'}-ignore\nconst x = 1\n`)).toEqual(['1 ts-ignore'])
    expect(lint('if (any(x)) y(any)\nconst any = 1\n// any: of them\n')).toEqual([])
  })

  it('rejects focused and skipped tests', () => {
    const path = 'src/base/thing.test.ts'
    expect(lint(`it${'.only'}('x', f)\ndescribe${'.skip'}('x', f)\n`, path)).toEqual([
      '1 focused-test',
      '2 focused-test',
    ])
    expect(lint(`it.skipIf(missing)('x', f)\n`, path)).toEqual([])
  })

  it('rejects await in pure files', () => {
    expect(lint('await x()\n', 'src/raft/raft.ts')).toEqual(['1 pure'])
    expect(lint('await x()\n', 'src/state-machine/command-processor.ts')).toEqual([])
  })
})

describe('state machine purity', () => {
  const machine = 'export class Locks\n  implements HostedMachine<A, B, C>\n{}\n'
  const path = 'src/broker/locks/locks.ts'

  it('detects state machines by interface and rejects async code in them', () => {
    expect(lint('export class Locks implements SystemMachine<A, B, C> {}\nawait x()\n', path)).toEqual([
      '1 doc-comment',
      '2 pure',
    ])
    expect(lint(`/** Locks. */\n${machine}async function f() {}\n`, path)).toEqual(['5 pure'])
    expect(lint('const f = (): Machine<A, B, C> => g(async () => 1)\n', path)).toEqual(['1 pure'])
    expect(lint('export class Locks implements MachineLog {}\nawait x()\n', 'bin/locks.ts')).toEqual([])
  })

  it('rejects async code in transitive imports', () => {
    const files = {
      [path]: `import { a } from './rules.ts'\nimport type { T } from './ports.ts'\n/** Locks. */\n${machine}`,
      'src/broker/locks/ports.ts': 'await x()\n',
      'src/broker/locks/rules.ts': `import { b } from './more-rules.ts'\n`,
      'src/broker/locks/more-rules.ts': 'await x()\n',
    }
    expect(lint(files)).toEqual(['src/broker/locks/more-rules.ts 1 pure'])
  })

  it('rejects imports of I/O ports and runtime imports of edge files', () => {
    const imports = [
      `import type { Environment } from '../../base/environment.ts'`,
      `import { crc32c } from '../../protocol/crc32c.ts'`,
      `import type { Socket } from '../net/connection.ts'`,
    ]
    expect(lint(`${imports.join('\n')}\n/** Locks. */\n${machine}`, path)).toEqual(['1 pure', '2 pure'])
  })
})

describe('layout tables', () => {
  const layers = [
    { folder: 'src/base/', mayImport: [] },
    {
      folder: 'src/storage/',
      mayImport: ['src/base/', 'src/protocol/crc32c.ts', 'src/protocol/records*.ts'],
    },
    { folder: 'src/storage/log/', mayImport: ['src/base/', 'src/storage/files/'] },
    { folder: 'src/storage/directory/', mayImport: ['src/storage/'] },
  ]

  it('requires a row for a folder if its siblings have one', () => {
    const paths = [
      'src/base/deep/er/a.ts',
      'src/raft/a.ts',
      'src/storage/a.ts',
      'src/storage/files/deep/a.ts',
    ]
    expect(unlistedFolders(layers, paths)).toEqual(['src/raft/', 'src/storage/files/'])
  })

  it('reports stale paths and unused permissions', () => {
    const rows = staleRows(['src/a/', 'src/b/', 'src/c*.ts', 'src/d.ts'], ['src/a/x.ts', 'src/cd.ts'])
    expect(rows.map(({ row }) => row)).toEqual(['src/b/', 'src/d.ts'])
    const edge = { files: ['src/a.ts'], modules: ['node:fs', 'node:net'], calls: ['clock', 'timer'] }
    const source = parseSource('src/a.ts', `import 'node:fs'\nsetTimeout(f, 1)\n`)
    expect(unusedPermissions([edge], [source]).map(({ message }) => message)).toEqual([
      'unused permission for node:net',
      'unused permission for clock',
    ])
  })
})

describe('exports', () => {
  const unused = (files: Record<string, string>): string[] => {
    const list = Object.entries(files).map(([path, text]) => ({ path, text }))
    return tidy(list, { ...PACKAGES, entries: ['src/index.ts'] }).map(({ path, line }) => `${path} ${line}`)
  }

  it('reports unused exports', () => {
    const a = 'export const b = 1\nexport type C = 1\nexport class D {}\n'
    const files = {
      'bin/a.ts': a,
      'bin/b.ts': a,
      'bin/c.ts': `import { b, type D as E } from './a.ts'\nconst d = await import('./b.ts')\n`,
    }
    expect(unused(files)).toEqual(['bin/a.ts 2'])
  })

  it('accepts exports used by tests or exposed by package entry points', () => {
    const files = {
      'src/index.ts': `export { a } from './base/a.ts'\nexport const b = 1\n`,
      'src/base/a.ts': 'export const a = 1\nexport const c = 1\n',
      'src/base/a.test.ts': `import { c } from './a.ts'\nrun('dist/src/base/b.js')\n`,
      'src/base/b.ts': 'export const d = 1\n',
    }
    expect(unused(files)).toEqual([])
  })
})

describe('names', () => {
  it('requires API version constants to end in SINCE', () => {
    expect(lint('const a = apiVersion >= IDS_FROM\nconst b = apiVersion <= IDS_MAX\n')).toEqual([
      '1 version-name',
      '2 version-name',
    ])
    expect(lint('const a = apiVersion < IDS_SINCE || apiVersion > api.versionMax\n')).toEqual([])
  })

  it('requires limits to end in Max or Min, except for Kafka names', () => {
    const limits =
      'const MAX_TOPICS = 1\nconst TOPIC_LIMIT = 1\nlet maxTopics = 1\nclass A {\n  readonly minTopics: number\n}\n'
    expect(lint(limits)).toEqual(['1 limit-name', '2 limit-name', '3 limit-name', '5 limit-name'])
    expect(lint('const TOPICS_MAX = 1\nconst maxBytes = 1\nconst maxOf = (a: B) => a.c\n')).toEqual([])
  })
})

describe('rule citations', () => {
  const page = (rows: string): Record<string, string> => ({
    'docs/internals/rules.md': `| rule | what | test |\n| --- | --- | --- |\n${rows}`,
  })

  it('requires cited rules to be documented and documented rules to be cited', () => {
    const files = {
      ...page('| D7 | keys | |\n| D8 | times | |\n'),
      'src/base/a.ts': '// D7, D9\nconst D10 = 1\n',
      'src/base/a.test.ts': `it('E1: x', f)\n`,
      'test/integration/scenario/a.txt': '# F1: x\njoin F2\n',
    }
    expect(lint(files)).toEqual([
      'docs/internals/rules.md 4 rule',
      'src/base/a.test.ts 1 rule',
      'src/base/a.ts 1 rule',
      'test/integration/scenario/a.txt 1 rule',
    ])
  })

  it('requires the tests listed for a rule to cite it', () => {
    const tests = { 'src/a.test.ts': `it('D7: x', f)\n`, 'src/b.test.ts': '' }
    expect(lint({ ...page('| D7 | keys | `src/a.test.ts` |\n'), ...tests })).toEqual([])
    expect(lint({ ...page('| D7 | keys | `src/b.test.ts` |\n'), ...tests })).toEqual([
      'docs/internals/rules.md 3 rule',
    ])
  })
})

describe('code structure', () => {
  const lines = (count: number): string => '  x()\n'.repeat(count)

  it('limits the length of functions, methods and arrow functions with any return type', () => {
    const heads = [
      'function f(a: number) {',
      'function f(a: { b: number }): Promise<Map<string, { c: number }>> {',
      'function f(): { a: number; b: string } {',
      'function f(a = g(1)): asserts a is B {',
      'const f = (a: number): void => {',
      'const f = async (a: number) => {',
      'const f = (a: () => void): (() => void) => {',
      'class A {\n  f(): number | null {',
    ]
    for (const head of heads) {
      const tail = head.startsWith('class') ? '  }\n}\n' : '}\n'
      const line = head.startsWith('class') ? 2 : 1
      expect(lint(`${head}\n${lines(98)}${tail}`), head).toEqual([])
      expect(lint(`${head}\n${lines(99)}${tail}`), head).toEqual([`${line} function-size`])
    }
  })

  it('does not treat control flow, objects or describe blocks as functions', () => {
    expect(lint(`if (f(x)) {\n${lines(110)}}\n`)).toEqual([])
    expect(lint(`const x = { a: f(1), b: {\n${lines(110)}} }\n`)).toEqual([])
    expect(lint(`const x = y ? f(1) : {\n${lines(110)}}\n`)).toEqual([])
    expect(lint(`describe('x', () => {\n${lines(160)}})\n`, 'src/base/thing.test.ts')).toEqual([])
    expect(lint(`it('x', () => {\n${lines(150)}})\n`, 'src/base/thing.test.ts')).toEqual(['1 function-size'])
  })

  it('infers function names', () => {
    const text =
      'const f = (a) => {\n}\nfunction g() {\n}\nclass A {\n  #h(a) {\n  }\n}\nrun(1, () => {\n})\n'
    const names = findFunctions(parseSource('x.ts', text)).map((span) => span.name)
    expect(names).toEqual(['f', 'g', '#h', 'run'])
  })

  it('requires doc comments on exports in src', () => {
    const body = 'export function f(): void {\n  x()\n  y()\n}\n'
    expect(lint(body)).toEqual(['1 doc-comment'])
    expect(lint(`/** Does it. */\n${body}`)).toEqual([])
    expect(lint(`// Does it.\n${body}`)).toEqual(['2 doc-comment'])
    expect(lint(`/** About something else. */\nconst x = 1\n${body}`)).toEqual(['3 doc-comment'])
    expect(lint(body, 'bin/thing.ts')).toEqual([])
    expect(lint(`export interface A {\n${'  b: number\n'.repeat(5)}}\n`)).toEqual(['1 doc-comment'])
    expect(lint('export class A {}\n')).toEqual(['1 doc-comment'])
    expect(lint('export const f = (a: number): number => {\n  x()\n  y()\n}\n')).toEqual(['1 doc-comment'])
  })

  it('exempts one-statement functions and small types from doc comments', () => {
    expect(lint('export function f(): void {\n  x()\n}\n')).toEqual([])
    expect(lint(`export type A = 'b' | 'c'\n`)).toEqual([])
    expect(lint(`export interface A {\n${'  b: number\n'.repeat(4)}}\n`)).toEqual([])
  })

  it('requires kebab-case file and folder names', () => {
    const files = { 'src/base/byteBudget.ts': '', 'src/Base/x.ts': '', 'src/base/byte-budget.test.ts': '' }
    expect(lint(files)).toEqual(['src/Base/x.ts 1 file-name', 'src/base/byteBudget.ts 1 file-name'])
  })
})

describe('prose', () => {
  it('reports an ADR that is missing from the index', () => {
    const files = {
      'docs/internals/adr/README.md': '- [1. Listed](0001-listed.md)\n',
      'docs/internals/adr/0001-listed.md': '# 1. Listed\n',
      'docs/internals/adr/0002-unlisted.md': '# 2. Unlisted\n',
    }
    expect(lint(files)).toEqual(['docs/internals/adr/0002-unlisted.md 1 adr-index'])
  })

  it('reports broken links to files and headings', () => {
    const files = {
      'README.md':
        '[a](docs/a.md) [b](docs/b.md)\n[c](docs/a.md#the-thing) [d](docs/a.md#other) [e](#top)\n# Top\n',
      'docs/a.md': '# The thing\n[up](../README.md) [out](https://example.org/x)\n',
    }
    expect(lint(files)).toEqual(['README.md 1 link', 'README.md 2 link'])
  })

  it('reports nonexistent paths in backticks', () => {
    const files = { 'A.md': 'In `src/base/a.ts` and `src/base/` and `src/base/b.ts`.\n', 'src/base/a.ts': '' }
    expect(lint(files)).toEqual(['A.md 1 link'])
  })

  it('limits the length of the top-level README only', () => {
    expect(lint({ 'README.md': 'a\n'.repeat(150), 'docs/README.md': 'a\n'.repeat(151) })).toEqual([])
    expect(lint({ 'README.md': 'a\n'.repeat(151) })).toEqual(['README.md 151 page-length'])
  })

  it('ignores code blocks', () => {
    expect(lint({ 'A.md': '```\n[a](b.md)\n```\n' })).toEqual([])
  })

  it('requires a docstring to start with its subject', () => {
    const docs = (text: string): string[] => lint(`/** ${text} */\nconst x = 1\n`, 'bin/thing.ts')
    for (const text of ['What a fetch gets.', 'Those who wait.', 'Who leads.', 'Whoever\n * asks.'])
      expect(docs(text), text).toEqual(['1 subject'])
    expect(lint('class A {\n  /**\n   * What it keeps.\n   */\n  b = 1\n}\n')).toEqual(['2 subject'])
    for (const text of ['The result of a fetch: what it gets.', 'Whether it leads.', 'Whole batches.'])
      expect(docs(text), text).toEqual([])
    expect(lint(`// What follows is a list.\nconst x = '/** What it is. */'\n`)).toEqual([])
  })

  it('rejects machine-specific paths', () => {
    const path = ['', 'home', 'somebody', 'x'].join('/')
    expect(lint({ 'A.md': `see ${path}\n` })).toEqual(['A.md 1 machine-path'])
    expect(lint(`const x = '${path}'\n`)).toEqual(['1 machine-path'])
    expect(lint(`const x = '/tmp/x'\nconst y = 'a${path}'\n`)).toEqual([])
  })
})

describe('suppression comments', () => {
  const allow = (text: string): string => `// ${'tidy'}: allow ${text}\n`

  it('suppresses a finding on the same or the next line', () => {
    expect(lint(`${allow('clock: the log line wants it')}const x = Date.now()\n`)).toEqual([])
    expect(lint(`const x = Date.now() ${allow('clock: the log line wants it')}`)).toEqual([])
    const further = `f()\n${allow('clock: the log line wants it')}const x = Date.now()\nconst y = Date.now() // y\n`
    expect(lint(further)).toEqual(['4 clock'])
  })

  it('rejects a suppression that has no reason, names another rule or is unused', () => {
    expect(lint(`${allow('clock')}const x = Date.now()\n`)).toEqual(['1 allow', '2 clock'])
    expect(lint(`${allow('random: no')}const x = Date.now()\n`)).toEqual(['1 allow', '2 clock'])
    expect(lint(`${allow('clock: no')}const x = 1\n`)).toEqual(['1 allow'])
  })
})
