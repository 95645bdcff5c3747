import { expect, it, onTestFinished } from 'vitest'
import { systemNow } from '../../../../test/support/system-now.ts'
import { promisesSettled } from '../../../../test/support/turns.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { Keyring } from '../../../base/keyring.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { OPEN_ACCESS } from '../../../machine/system/service-access.ts'
import type { SourceTopic } from '../../../machine/system/source-topics.ts'
import { deadLetter } from '../dead-letter.ts'
import { WebhookMachine } from '../machine.ts'
import type { WebhookCommand } from '../webhook-command.ts'
import { WebhookWorker } from './worker.ts'

const topicId = 'topic of orders ' as Uuid
const source = { topicId, partition: 1 }

/** A webhook with a cursor in partition 1 of `orders`. */
function webhookRig() {
  const machine = new WebhookMachine()
  const submit = async (command: WebhookCommand) => {
    const { events, replies = [] } = machine.decide(command, 1, systemNow(0, source))
    for (const event of events) machine.apply(event)
    return replies[0]!.reply
  }
  const definition = { url: 'https://example.com/', topics: ['orders'] }
  const starts = [{ source, offset: 5, isAtEnd: false }]
  void submit({ kind: 'put', id: 'hook', definition, secret: null, starts })
  return { machine, submit }
}

it.each<[string, SourceTopic | null, boolean, boolean]>([
  ['keeps a cursor whose topic is missing from stale metadata', null, false, true],
  [
    'keeps a cursor whose partition is missing from stale metadata',
    { topicId, partitionCount: 1 },
    false,
    true,
  ],
  ['drops a cursor whose topic is missing from current metadata', null, true, false],
])('%s', async (_, topic, isCurrent, isKept) => {
  const { machine, submit } = webhookRig()
  const environment = new ManualEnvironment()
  const never = () => new Promise<never>(() => {})
  const passBarrier = async () => isCurrent
  const configOf = () => topic && { isCounted: false, delayedTarget: null }
  const worker = new WebhookWorker(machine.book, {
    saturatedTopics: () => new Set(),
    isOutboxFull: () => false,
    ...{ submit, environment, logger: silentLogger, sender: {} as never },
    keyring: new Keyring(),
    access: OPEN_ACCESS,
    sourceTopics: {
      find: () => topic,
      passBarrier,
      follow: never,
      read: never,
      endOf: never,
      offsetAt: never,
    },
    lookups: { find: never, configOf, passBarrier, makeTopic() {} },
  })
  onTestFinished(() => worker.close())
  for (let second = 0; second < 90; second++) {
    environment.advance(1_000)
    await promisesSettled()
  }
  const cursors = [...machine.book.get('hook')!.cursors.values()]
  expect(cursors.some((cursor) => cursor.source.partition === 1)).toBe(isKept)
})

it('keeps a dead letter whose topic was deleted for the next topic of that name', () => {
  const { machine } = webhookRig()
  const record = { source, topic: 'orders', offset: 5, timestamp: 0, key: null, value: null, headers: [] }
  const records = [deadLetter(record, 'hook', { status: 500 } as never)]
  const successor = { topicId: 'topic of letters' as Uuid, partition: 0 }
  const returned = { target: source, records }
  expect(machine.undeliverable(returned, systemNow(0, null)).missingTopic?.name).toBe('orders.dlq')
  expect(machine.undeliverable(returned, systemNow(0, successor)).effects).toEqual([
    { target: successor, records },
  ])
})
