import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { packageRoot } from '../../test/support/runtime/package-root.ts'

const page = ['troubleshooting.md', 'corruption.md']
  .map((name) => readFileSync(join(packageRoot, 'docs/operations', name), 'utf8'))
  .join('')

/**
 * The messages quoted in the troubleshooting guide: each line of a `text` block, and the first cell of a
 * table row.
 */
const messages = [
  ...Array.from(page.matchAll(/^```text\n(.*?)\n```/gms), ([, block]) => block!.split('\n')).flat(),
  ...Array.from(page.matchAll(/^\| `([^|]+)` +\|/gm), ([, cell]) => cell!.split('`, `')).flat(),
]

/** The product's source files without comment lines, so that a comment cannot stand in for a message. */
const sources = ['src', 'bin'].flatMap((folder) =>
  readdirSync(join(packageRoot, folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts'))
    .map((path) => readFileSync(join(packageRoot, folder, path), 'utf8'))
    .map((source) => source.replace(/^ *(?:\/\/|\/?\*).*$/gm, '').replaceAll("\\'", "'")),
)

/** Whether one source line contains the message. A `<placeholder>` matches any text, such as `${id}`. */
function isInSource(message: string): boolean {
  const parts = message.split(/<[^>]+>/).filter((part) => part !== '')
  const pattern = new RegExp(parts.map((part) => part.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('.+'))
  return sources.some((source) => pattern.test(source))
}

describe('docs/operations/troubleshooting.md', () => {
  it('quotes only messages that exist in the source', () => {
    expect(messages.length).toBeGreaterThan(50)
    expect(messages.filter((message) => !isInSource(message))).toEqual([])
  })

  it('would notice a reworded message', () => {
    expect(isInSource('broker <id> is not responding')).toBe(true)
    expect(isInSource('broker <id> is not replying')).toBe(false)
  })
})
