import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/brokers/memory-broker.ts'
import { runCli } from '../../test/support/clients/run-cli.ts'

let autoCreating: MemoryBroker
let strict: MemoryBroker

beforeAll(async () => {
  autoCreating = await MemoryBroker.start()
  strict = await MemoryBroker.start({ 'auto.create.topics.enable': 'false' })
  for (const broker of [autoCreating, strict]) await cli('topic create orders payments', { broker })
  await cli('produce orders', { input: ['x\n'] })
  await cli('consume orders --group readers -e')
})
afterAll(() => Promise.all([autoCreating.stop(), strict.stop()]))

const cli = (args: string, { input = [] as string[], broker = autoCreating, isTyped = false } = {}) =>
  runCli(broker.port, args, { input, isTyped })

const topicNames = async (): Promise<string> => (await cli('topic list --json')).out

describe('mistyped names', () => {
  it.each([
    'topic describe ordrs',
    'topic list ordrs',
    'topic delete ordrs',
    'topic alter ordrs --set retention.ms=1',
    'topic add-partitions ordrs --num 1',
    'consume ordrs',
    'records delete ordrs --before end',
    'config get topic ordrs',
    'config set topic ordrs retention.ms=1',
    'transaction producers ordrs',
    'dlq redrive orders --to ordrs',
    'dlq redrive orders --to ordrs --dry-run',
    'group reset-offsets readers --topic ordrs --to end',
  ])('%s suggests the closest topic name', async (args) => {
    const { exitCode, out, notes } = await cli(args)
    expect(exitCode).toBe(3)
    expect([out, notes.length]).toEqual(['', 1])
    expect(notes[0]).toMatch(
      /^error: cannot .*ordrs.*: the topic or partition does not exist; did you mean orders\? \(UNKNOWN_TOPIC_OR_PARTITION\)$/,
    )
  })

  it('cluster logdirs suggests the closest topic name', async () => {
    expect(await cli('cluster logdirs --topic ordrs')).toMatchObject({
      exitCode: 3,
      notes: ['error: no log directory contains topic ordrs: did you mean orders?'],
    })
  })

  it.each(['group describe raeders', 'group delete raeders', 'group reset-offsets raeders --to end'])(
    '%s suggests the closest group name',
    async (args) => {
      const { exitCode, notes } = await cli(args)
      expect(exitCode).toBe(3)
      expect(notes.join()).toMatch(/the group does not exist; did you mean readers\? \(GROUP_ID_NOT_FOUND\)$/)
    },
  )

  it('consume gives general advice if no name is similar', async () => {
    expect((await cli('consume something-else')).notes).toEqual([
      'error: cannot find topic something-else: the topic or partition does not exist; check the name, or create the topic (UNKNOWN_TOPIC_OR_PARTITION)',
    ])
  })

  it('produce reports that it auto-created a topic', async () => {
    expect(await cli('produce paymenst', { input: ['x\n'] })).toMatchObject({
      exitCode: 0,
      notes: [
        'auto-created topic paymenst with 1 partition (did you mean payments?)',
        'produced 1 record to paymenst',
        expect.stringContaining('partition 0'),
      ],
    })
    expect((await cli('produce paymenst', { input: ['x\n'] })).notes[0]).toBe('produced 1 record to paymenst')
    expect((await cli('produce brand-new --json', { input: ['x\n'] })).notes).toEqual([
      '{"topic":"brand-new","partitions":1,"created":true}',
    ])
  })

  it('produce fails if automatic topic creation is disabled', async () => {
    const { exitCode, notes } = await cli('produce paymenst', { input: ['x\n'], broker: strict })
    expect(exitCode).toBe(3)
    expect(notes.slice(-2)).toEqual([
      'produced 0 records to paymenst',
      'error: topic paymenst does not exist, and automatic topic creation is disabled: did you mean payments?',
    ])
  })
})

describe('unknown resources', () => {
  it.each(['config get broker 7', 'config set broker 7 log.retention.ms=1000', 'cluster logdirs --broker 7'])(
    '%s fails and lists the existing brokers',
    async (args) => {
      expect(await cli(args)).toMatchObject({
        exitCode: 3,
        notes: ['error: broker 7 does not exist (broker IDs in this cluster: 1)'],
      })
    },
  )

  it('bench does not create a mistyped topic', async () => {
    const before = await topicNames()
    const { exitCode, notes } = await cli('bench --topic ordrs --records 1')
    expect([exitCode, notes.length]).toEqual([3, 1])
    expect(notes[0]).toContain('did you mean orders?')
    expect(await topicNames()).toBe(before)
  })

  it.each(['produce orders -p 5', 'consume orders -p 5', 'records delete orders -p 5 --before end'])(
    '%s fails and lists the existing partitions',
    async (args) => {
      const { exitCode, notes } = await cli(args, { input: ['x\n'] })
      expect([exitCode, notes.at(-1)]).toEqual([
        2,
        'error: partition 5 does not exist: topic orders has only partition 0',
      ])
    },
  )

  it('group list rejects an unknown state and lists the valid ones', async () => {
    const { exitCode, notes } = await cli('group list --state Stabel')
    expect([exitCode, notes.length]).toEqual([2, 1])
    expect(notes[0]).toMatch(/^error: unknown group state 'Stabel': .*Stable/)
    expect((await cli('group list --state stable')).exitCode).toBe(0)
  })
})

it.each([
  ['', 1],
  [' --acks all', 1],
  [' --no-idempotent', 0],
  [' --acks 1', 0],
  [' --acks 0', 0],
])('produce%s registers %i idempotent producers', async (flags, count) => {
  const topic = `idempotence${flags.replaceAll(' ', '')}`
  expect(await cli(`produce ${topic}${flags}`, { input: ['x\n'] })).toMatchObject({ exitCode: 0 })
  expect((await cli(`consume ${topic} --from beginning -n 1`)).lines).toEqual(['x'])
  const { exitCode, lines } = await cli(`transaction producers ${topic} --json`)
  expect([exitCode, lines.length]).toEqual([0, count])
})

it('produce rejects a record passed as an argument and suggests stdin', async () => {
  expect(await cli('produce orders hello there')).toMatchObject({
    exitCode: 2,
    notes: [
      "error: produce reads records from stdin, not from arguments: echo 'hello there' | millrace produce orders",
    ],
  })
})

describe('produce with invalid input', () => {
  it.each(['--from-json', '--key-separator :'])('creates no topic: %s', async (flags) => {
    const before = await topicNames()
    expect((await cli(`produce unreadable ${flags}`, { input: ['x\n'] })).exitCode).toBe(1)
    expect(await topicNames()).toBe(before)
  })
})

describe('produce with empty input', () => {
  it('reports the empty input and creates no topic', async () => {
    const before = await topicNames()
    expect(await cli('produce from-nothing')).toMatchObject({
      exitCode: 0,
      notes: ['the input was empty: no records were produced, and topic from-nothing was not created'],
    })
    expect((await cli('produce orders')).notes).toEqual(['the input was empty: no records were produced'])
    expect((await cli('produce ordrs', { isTyped: true })).notes).toEqual([
      'topic ordrs does not exist yet (did you mean orders?)',
      'type one record per line; press Ctrl-D to finish',
      'the input was empty: no records were produced, and topic ordrs was not created',
    ])
    expect(await topicNames()).toBe(before)
  })
})
