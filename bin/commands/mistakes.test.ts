import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { sayTo } from '../../test/support/say.ts'

let creating: MemoryBroker
let strict: MemoryBroker

beforeAll(async () => {
  creating = await MemoryBroker.start()
  strict = await MemoryBroker.start({ 'auto.create.topics.enable': 'false' })
  for (const broker of [creating, strict]) await say('topic create orders payments', { broker })
  await say('produce orders', { input: ['x\n'] })
  await say('consume orders --group readers -e')
})
afterAll(() => Promise.all([creating.stop(), strict.stop()]))

const say = (words: string, { input = [] as string[], broker = creating, isTyped = false } = {}) =>
  sayTo(broker.port, words, { input, isTyped })

const topicNames = async (): Promise<string> => (await say('topic list --json')).out

describe('a mistyped name', () => {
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
  ])('of a topic, %s: names the topic that comes near', async (words) => {
    const { exitCode, out, notes } = await say(words)
    expect(exitCode).toBe(3)
    expect([out, notes.length]).toEqual(['', 1])
    expect(notes[0]).toMatch(
      /^error: cannot .*ordrs.*: the topic or partition does not exist; did you mean orders\? \(UNKNOWN_TOPIC_OR_PARTITION\)$/,
    )
  })

  it('of a topic whose logs are asked for, names the topic that comes near', async () => {
    expect(await say('cluster logdirs --topic ordrs')).toMatchObject({
      exitCode: 3,
      notes: ['error: no log directory contains topic ordrs: did you mean orders?'],
    })
  })

  it.each(['group describe raeders', 'group delete raeders', 'group reset-offsets raeders --to end'])(
    'of a group, %s: names the group that comes near',
    async (words) => {
      const { exitCode, notes } = await say(words)
      expect(exitCode).toBe(3)
      expect(notes.join()).toMatch(/the group does not exist; did you mean readers\? \(GROUP_ID_NOT_FOUND\)$/)
    },
  )

  it('that comes near none is told how to go on', async () => {
    expect((await say('consume something-else')).notes).toEqual([
      'error: cannot find topic something-else: the topic or partition does not exist; check the name, or create the topic (UNKNOWN_TOPIC_OR_PARTITION)',
    ])
  })

  it('of a topic to write to is told when it has created one', async () => {
    expect(await say('produce paymenst', { input: ['x\n'] })).toMatchObject({
      exitCode: 0,
      notes: [
        'auto-created topic paymenst with 1 partition (did you mean payments?)',
        'produced 1 record to paymenst',
        expect.stringContaining('partition 0'),
      ],
    })
    expect((await say('produce paymenst', { input: ['x\n'] })).notes[0]).toBe('produced 1 record to paymenst')
    expect((await say('produce brand-new --json', { input: ['x\n'] })).notes).toEqual([
      '{"topic":"brand-new","partitions":1,"created":true}',
    ])
  })

  it('of a topic to write to is refused by a broker that creates none', async () => {
    const { exitCode, notes } = await say('produce paymenst', { input: ['x\n'], broker: strict })
    expect(exitCode).toBe(3)
    expect(notes.slice(-2)).toEqual([
      'produced 0 records to paymenst',
      'error: topic paymenst does not exist, and automatic topic creation is disabled: did you mean payments?',
    ])
  })
})

describe('what is not there', () => {
  it.each(['config get broker 7', 'config set broker 7 log.retention.ms=1000', 'cluster logdirs --broker 7'])(
    'a broker, %s: is told at once, with those that there are',
    async (words) => {
      expect(await say(words)).toMatchObject({
        exitCode: 3,
        notes: ['error: broker 7 does not exist (broker IDs in this cluster: 1)'],
      })
    },
  )

  it('a topic to measure with is not made by a mistyped name', async () => {
    const before = await topicNames()
    const { exitCode, notes } = await say('bench --topic ordrs --records 1')
    expect([exitCode, notes.length]).toEqual([3, 1])
    expect(notes[0]).toContain('did you mean orders?')
    expect(await topicNames()).toBe(before)
  })

  it.each(['produce orders -p 5', 'consume orders -p 5', 'records delete orders -p 5 --before end'])(
    'a partition, %s: is told with those that there are',
    async (words) => {
      const { exitCode, notes } = await say(words, { input: ['x\n'] })
      expect([exitCode, notes.at(-1)]).toEqual([
        2,
        'error: partition 5 does not exist: topic orders has only partition 0',
      ])
    },
  )

  it('a state of groups is told with those that there are', async () => {
    const { exitCode, notes } = await say('group list --state Stabel')
    expect([exitCode, notes.length]).toEqual([2, 1])
    expect(notes[0]).toMatch(/^error: unknown group state 'Stabel': .*Stable/)
    expect((await say('group list --state stable')).exitCode).toBe(0)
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
  expect(await say(`produce ${topic}${flags}`, { input: ['x\n'] })).toMatchObject({ exitCode: 0 })
  expect((await say(`consume ${topic} --from beginning -n 1`)).lines).toEqual(['x'])
  const { exitCode, lines } = await say(`transaction producers ${topic} --json`)
  expect([exitCode, lines.length]).toEqual([0, count])
})

it('a record on the command line is told to come by the input', async () => {
  expect(await say('produce orders hello there')).toMatchObject({
    exitCode: 2,
    notes: [
      "error: produce reads records from stdin, not from arguments: echo 'hello there' | millrace produce orders",
    ],
  })
})

describe('an input without a record', () => {
  it.each(['--from-json', '--key-separator :'])('creates no topic: %s', async (how) => {
    const before = await topicNames()
    expect((await say(`produce unreadable ${how}`, { input: ['x\n'] })).exitCode).toBe(1)
    expect(await topicNames()).toBe(before)
  })
})

describe('an empty input', () => {
  it('creates nothing, and is told', async () => {
    const before = await topicNames()
    expect(await say('produce from-nothing')).toMatchObject({
      exitCode: 0,
      notes: ['the input was empty: no records were produced, and topic from-nothing was not created'],
    })
    expect((await say('produce orders')).notes).toEqual(['the input was empty: no records were produced'])
    expect((await say('produce ordrs', { isTyped: true })).notes).toEqual([
      'topic ordrs does not exist yet (did you mean orders?)',
      'type one record per line; press Ctrl-D to finish',
      'the input was empty: no records were produced, and topic ordrs was not created',
    ])
    expect(await topicNames()).toBe(before)
  })
})
