import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Broker } from '../../src/index.ts'
import { Consumer, fromKafkajs } from '../../src/kafka-client/retries/consumer.ts'
import { jsonOf, runCli } from '../support/clients/run-cli.ts'
import { deferred, nextTurn } from '../support/runtime/wait.ts'

let broker: Broker
let kafka: Kafka

beforeAll(async () => {
  broker = await Broker.start({
    topics: [
      'orders',
      { name: 'payments', partitions: 3 },
      { name: 'refunds', partitions: 2 },
      { name: 'transfers', partitions: 3 },
    ],
  })
  kafka = new Kafka({ brokers: [broker.bootstrap], logLevel: logLevel.NOTHING })
})
afterAll(() => broker.close())

it('a Consumer on kafkajs retries failed records and dead-letters those that keep failing', async () => {
  const handled: [value: string, attempt: number][] = []
  const succeeded = deferred<void>()
  const consumer = await Consumer.start({
    brokers: fromKafkajs(kafka),
    group: 'billing',
    topics: ['orders'],
    retries: [1, 1],
    handler: ({ value, headers }, { attempt }) => {
      handled.push([`${value} ${headers.map((header) => `${header.key}=${header.value}`)}`, attempt])
      if (attempt < 3 || String(value) === 'bad') throw new RangeError(`no ${value}`)
      succeeded.resolve()
    },
  })
  await runCli(broker.port, 'produce orders --header colour=red', { input: ['bad\n', 'tea\n'] })
  await succeeded.promise
  const [deadLetter] = jsonOf(await runCli(broker.port, 'consume billing.dlq --count 1 --json'))
  await consumer.close()
  for (const value of ['bad', 'tea'])
    expect(handled.filter(([text]) => text === `${value} colour=red`).map(([, attempt]) => attempt)).toEqual([
      1, 2, 3,
    ])
  expect(deadLetter).toMatchObject({
    value: 'bad',
    headers: expect.arrayContaining([
      { key: 'colour', value: 'red' },
      { key: '__connect.errors.topic', value: 'orders' },
      { key: '__connect.errors.exception.message', value: 'no bad' },
    ]),
  })
  const { lines } = await runCli(broker.port, 'group describe billing --json')
  expect(lines.join()).not.toMatch(/"lag":[1-9]/)
})

it('group members share partitions and lose no records in a rebalance', async () => {
  const seen = new Set<string>()
  const [some, all] = [deferred<void>(), deferred<void>()]
  const start = () =>
    Consumer.start({
      brokers: fromKafkajs(kafka),
      group: 'auditing',
      topics: ['payments'],
      handler: ({ value }) => {
        seen.add(String(value))
        if (seen.size === 10) some.resolve()
        if (seen.size === 60) all.resolve()
      },
    })
  const numbers = Array.from({ length: 60 }, (_, index) => `${index}\n`)
  const first = await start()
  await runCli(broker.port, 'produce payments', { input: numbers.slice(0, 30) })
  await some.promise
  const second = await start()
  await runCli(broker.port, 'produce payments', { input: numbers.slice(30) })
  await all.promise
  await Promise.all([first.close(), second.close()])
  const { lines } = await runCli(broker.port, 'group describe auditing --json')
  expect(lines.join()).not.toMatch(/"lag":[1-9]/)
})

it('with key ordering, a pending retry does not block other partitions', async () => {
  const [failed, handled] = [deferred<void>(), deferred<void>()]
  const consumer = await Consumer.start({
    brokers: fromKafkajs(kafka),
    group: 'refunding',
    topics: ['refunds'],
    order: 'key',
    retries: ['1h'],
    handler: ({ value }) => {
      if (String(value) === 'tea') return handled.resolve()
      failed.resolve()
      throw new Error('not now')
    },
  })
  await runCli(broker.port, 'produce refunds --partition 0', { input: ['bad\n'] })
  await failed.promise
  await runCli(broker.port, 'produce refunds --partition 1', { input: ['tea\n'] })
  await handled.promise
  await consumer.close()
  const [group] = jsonOf(await runCli(broker.port, 'group describe refunding --json'))
  expect(group).toMatchObject({ progress: [{ partition: 1, lag: 0 }] })
})

it('with key ordering, records of each key stay in order across retries and rebalances', async () => {
  const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
  const handled = new Set<number>()
  const tooEarly: number[] = []
  const [some, more, all] = [deferred<void>(), deferred<void>(), deferred<void>()]
  const start = () =>
    Consumer.start({
      brokers: fromKafkajs(kafka),
      group: 'transferring',
      topics: ['transfers'],
      order: 'key',
      retries: [20, 20],
      handler: async ({ value }, { attempt }) => {
        const number = Number(value)
        if (number >= KEYS.length && !handled.has(number - KEYS.length)) tooEarly.push(number)
        await nextTurn()
        if (attempt <= number % 3) throw new Error('not now')
        handled.add(number)
        if (handled.size === 10) some.resolve()
        if (handled.size === 30) more.resolve()
        if (handled.size === 60) all.resolve()
      },
    })
  const input = Array.from(
    { length: 60 },
    (_, number) => `${JSON.stringify({ key: KEYS[number % KEYS.length], value: String(number) })}\n`,
  )
  const first = await start()
  await runCli(broker.port, 'produce transfers --from-json', { input: input.slice(0, 30) })
  await some.promise
  const second = await start()
  await more.promise
  await runCli(broker.port, 'produce transfers --from-json', { input: input.slice(30) })
  await first.close()
  await all.promise
  await second.close()
  expect(tooEarly).toEqual([])
  const { lines } = await runCli(broker.port, 'group describe transferring --json')
  expect(lines.join()).not.toMatch(/"lag":[1-9]/)
})
