import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { COMMANDS } from '../../../src/extensions/keyspace/commands/command-table.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { BLOCKING_TEMPLATES, TEMPLATES } from './command-generator.ts'
import { TOLERATED_DIFFERENCES } from './tolerated-differences.ts'

it('has a template for every command that a session does not send itself', () => {
  const generated = new Set(
    [...TEMPLATES, ...BLOCKING_TEMPLATES].flatMap((template) => template.split(' ')[0]!.split(/[|,]/)),
  )
  const missing = COMMANDS.map(({ name }) => name.toUpperCase()).filter((name) => !generated.has(name))
  expect(missing.sort()).toEqual(['DBSIZE', 'FLUSHALL', 'FLUSHDB', 'PUBSUB', 'SCAN', 'UNWATCH'])
})

it('documents every tolerated difference', () => {
  const page = readFileSync(join(packageRoot, 'docs/internals/test-harnesses.md'), 'utf8').toLowerCase()
  expect(Object.keys(TOLERATED_DIFFERENCES).filter((name) => !page.includes(`| ${name} `))).toEqual([])
})
