import { expect, it } from 'vitest'
import { settled, until } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { Keyring } from '../../../model/security/keyring.ts'
import type { StoredRecord } from '../../../protocol/records.ts'
import type { WebhookDefinition } from '../definition.ts'
import { RecordFilter } from '../filter/record-filter.ts'
import { PartitionProgress } from './partition-progress.ts'
import { PartitionScan } from './partition-scan.ts'

const SOURCE = { topicId: 'a topic of sixteen'.slice(0, 16) as Uuid, partition: 0 }
const PAGE_SIZE = 100

/** An environment in which each clock read takes one millisecond. */
class SlowEnvironment extends ManualEnvironment {
  #spentMs = 0

  override monotonicMs(): number {
    this.#spentMs += 1
    return super.monotonicMs() + this.#spentMs
  }
}

function recordAt(offset: number): StoredRecord {
  return { offset, leaderEpoch: 1, timestamp: 0, key: null, value: null, headers: [] }
}

/** Creates the partition progress of an unfiltered webhook that appends each offered offset to `offered`. */
function progressAt(id: string, next: number, offered: number[]): PartitionProgress {
  const definition: WebhookDefinition = { url: 'https://receiver', topics: ['orders'] }
  const dispatcher = {
    id,
    webhook: { id, version: '1', definition, secrets: [], pause: null, failingSinceMs: null },
    filter: RecordFilter.compile(definition) as RecordFilter,
    isFull: false,
    isDeadLetterQueueFull: false,
    offer: (_: PartitionProgress, { offset }: { readonly offset: number }) => void offered.push(offset),
  }
  return new PartitionProgress(
    dispatcher,
    'cursor',
    'orders',
    { source: SOURCE, nextOffset: next, endOffset: null, isDetached: false },
    next,
  )
}

it('yields in the middle of a page, without gaps or duplicates for webhooks that join or leave', async () => {
  const environment = new SlowEnvironment()
  const records = Array.from({ length: PAGE_SIZE }, (_, offset) => recordAt(offset))
  const page = { startOffset: 0, endOffset: PAGE_SIZE, records }
  const ports = {
    sourceTopics: { longPoll: async () => (scan.position < PAGE_SIZE ? page : new Promise<never>(() => {})) },
    environment,
    keyring: new Keyring(),
    onPositionChanged() {},
    onRecordsMissed() {},
  }
  const scan: PartitionScan = new PartitionScan(ports, SOURCE, 'orders', 0, null, () => {})
  const first: number[] = []
  const second: number[] = []
  const third: number[] = []
  scan.join(progressAt('first', 0, first))
  const leaving = progressAt('second', 0, second)
  scan.join(leaving)
  await until(() => first.length > 0, { environment })
  await settled()
  expect(first.length).toBeLessThan(PAGE_SIZE / 2)
  const { position } = scan
  scan.leave(leaving)
  scan.join(progressAt('third', position, third))
  await until(() => scan.position === PAGE_SIZE, { environment })
  const offsets = records.map(({ offset }) => offset)
  expect(first).toEqual(offsets)
  expect([...second, ...third]).toEqual(offsets)
  expect(leaving.position).toBe(position)
  scan.close()
})
