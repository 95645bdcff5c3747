import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../../support/runtime/package-root.ts'

/** Returns the first command of a section that contains `part`. Fails if the section has none. */
type Commands = ((part: string) => string) & {
  /** The section's `sh` blocks. */
  readonly blocks: readonly string[]
}

/** Reads the lines of the `sh` blocks, and then the inline code, under a heading of a page in docs/operations. */
export function commandsIn(page: string, heading: string): Commands {
  const text = readFileSync(join(packageRoot, 'docs/operations', page), 'utf8')
  const section = text.split(/^##+ /m).find((one) => one.startsWith(`${heading}\n`))
  assert(section !== undefined, `${page} has no section "${heading}"`)
  const blocks = Array.from(section.matchAll(/```sh\n(.*?)```/gs), ([, block]) =>
    block!
      .replace(/\\\n/g, '')
      .replace(/^ +| +#.*/gm, '')
      .trim(),
  )
  const inline = Array.from(section.replace(/```.*?```/gs, '').matchAll(/`(.*?)`/gs), ([, code]) => code!)
  const commands = [...blocks.flatMap((block) => block.split('\n')), ...inline]
  const find = (part: string) =>
    commands.find((one) => one.includes(part)) ?? assert.fail(`"${heading}" has no command with "${part}"`)
  return Object.assign(find, { blocks })
}
