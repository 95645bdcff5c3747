import { expect, it, onTestFinished } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { silentLogger } from '../../../base/logger.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { Keyring } from '../../../model/security/keyring.ts'
import type { SourceTopic } from '../../../state-machine/service/input/source-topics.ts'
import { UNRESTRICTED_ACCESS } from '../../../state-machine/service/service-access.ts'
import type { WebhookCommand } from '../state/commands.ts'
import { WebhookMachine } from '../state/webhook-machine.ts'
import { webhookDeadLetter } from './dead-letter.ts'
import { WebhookWorker } from './webhook-worker.ts'

const topicId = 'topic of orders ' as Uuid
const source = { topicId, partition: 1 }

/** A webhook with a cursor in partition 1 of `orders`. */
function createFixture() {
  const machine = new WebhookMachine()
  const submit = (command: WebhookCommand) => {
    const { events, replies = [] } = machine.decide(command, 1, fakeServiceContext(0, source))
    for (const event of events) machine.apply(event)
    return { decided: replies[0]!.reply, committed: Promise.resolve() }
  }
  const definition = { url: 'https://example.com/', topics: ['orders'] }
  const starts = [{ source, offset: 5, isAtEnd: false }]
  submit({ kind: 'put', id: 'hook', definition, secret: null, starts })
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
  const { machine, submit } = createFixture()
  const environment = new ManualEnvironment()
  const never = () => new Promise<never>(() => {})
  const passBarrier = async () => isCurrent
  const configOf = () => topic && { sourceValues: {} }
  const worker = new WebhookWorker(machine.store, {
    saturatedTopics: () => new Set(),
    isOutputFull: () => false,
    submit,
    environment,
    logger: silentLogger,
    sender: {} as never,
    keyring: new Keyring(),
    access: UNRESTRICTED_ACCESS,
    sourceTopics: {
      find: () => topic,
      passBarrier,
      longPoll: never,
      read: never,
      endOf: never,
      findByKeys: async () => null,
      offsetAt: never,
    },
    // This barrier also passes without a metadata quorum.
    lookups: { find: never, configOf, passBarrier: async () => true, createTopic() {} },
  })
  onTestFinished(() => worker.close())
  for (let second = 0; second < 90; second++) {
    environment.advance(1_000)
    await promisesSettled()
  }
  const cursors = [...machine.store.get('hook')!.cursors.values()]
  expect(cursors.some((cursor) => cursor.source.partition === 1)).toBe(isKept)
})

it('keeps a dead letter until its deleted topic is recreated, unless the webhook has left the source topic', () => {
  const { machine, submit } = createFixture()
  const record = {
    source,
    topic: 'orders',
    offset: 5,
    leaderEpoch: 1,
    timestamp: 0,
    key: null,
    value: null,
    headers: [],
  }
  const records = [webhookDeadLetter(record, 'hook', { status: 500 } as never, new Keyring())]
  const successor = { topicId: 'topic of letters' as Uuid, partition: 0 }
  const returned = { target: source, records }
  expect(machine.undeliverable(returned, fakeServiceContext(0, null)).missingTopic?.name).toBe('orders.dlq')
  expect(machine.undeliverable(returned, fakeServiceContext(0, successor)).effects).toEqual([
    { target: successor, records },
  ])
  const definition = { url: 'https://example.com/', topics: ['other'], dead_letter: 'stolen' }
  submit({ kind: 'put', id: 'hook', definition, secret: null, starts: [] })
  expect(machine.undeliverable(returned, fakeServiceContext(0, successor))).toEqual({ events: [] })
})
