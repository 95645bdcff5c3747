import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { shellQuote } from '../../../src/console/lib/cli-command.ts'

const throughShell = (text: string) =>
  execFileSync('sh', ['-c', `printf '[%s]' ${shellQuote(text)}`], { encoding: 'utf8' })

test.each([
  '',
  "a'; id #",
  '$(id) `id` !! ~ *',
  'a\nb\n',
  '\x03id\r',
  '\x1b[201~\x15id\n',
  'a\t1\x7f\x9b',
  "\\'; id #\\",
])('the argument %j reaches the command unchanged, and has no keys that a terminal would act on', (text) => {
  expect(throughShell(text)).toBe(`[${text}]`)
  expect(shellQuote(text)).not.toMatch(/(?!\n)\p{Cc}/u)
})

test('a name with a NUL, which shells drop, does not become the name of another resource', () => {
  expect(throughShell('billing\0')).not.toBe('[billing]')
})

test('no console page interpolates a value into a millrace command', () => {
  const files = readdirSync('src/console', { recursive: true, encoding: 'utf8' }).filter((name) =>
    /\.tsx?$/.test(name),
  )
  expect(
    files.filter((name) => /`millrace [^`\n]*\$\{/.test(readFileSync(`src/console/${name}`, 'utf8'))),
  ).toEqual([])
})
