import { expect, test } from 'vitest'
import { harnessTests } from '../harness/harness-tests.ts'
import { sized } from '../support/runtime/test-size.ts'
import { runCampaign } from './campaign.ts'

const EXECUTIONS = 6000

test('a short fuzz campaign has no findings', async () => {
  const report = await runCampaign({
    seed: 43,
    isDone: (executions) => executions >= EXECUTIONS,
    findingsDirectory: null,
    log: () => {},
    isTimed: false,
  })
  expect(report.findings).toEqual([])
  expect(report.executions).toBe(EXECUTIONS)
  for (const target of [
    'decoders',
    'batches',
    'compression',
    'directory',
    'limits',
    'counters',
    'increments',
    'json paths',
    'destinations',
    'webhooks',
    'webhook logs',
    'job logs',
    'answers',
    'live',
    'produce',
    'groups',
    'peer frames',
    'peer commands',
    'resp commands',
    'resp',
    'sessions',
    'grpc',
    'certificates',
  ])
    expect([...report.outcomes.keys()].some((outcome) => outcome.startsWith(`${target}: `))).toBe(true)
})

harnessTests(...sized([], ['fuzz --minutes 0.1 --seed 1 --untimed']))
