import { AssertionError } from '../../src/base/assert.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { uuidFromBytes } from '../../src/base/uuid.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { visitEventBatch } from '../../src/state-machine/log-replay.ts'
import {
  type AdapterEvent,
  adapterCodec,
  type InternalEvent,
} from '../../src/state-machine/service/adapter/adapter-event.ts'
import { PoisonPills } from '../../src/state-machine/service/adapter/poison-pills.ts'
import { ServiceAdapter } from '../../src/state-machine/service/adapter/service-adapter.ts'
import { toValueBlocks } from '../../src/state-machine/service/values/value-block.ts'
import { WordCount, type WordEvent, wordCodec } from '../support/fakes/word-count.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzTarget, invariant } from './target.ts'

const BATCH_BYTES_MAX = 1_000_000
/** More events than a checkpoint of any generated log can contain. */
const CHECKPOINT_EVENTS_MAX = 1_000

const codec = adapterCodec(wordCodec)

/**
 * Fuzzes state machine log replay with mutated records and a valid CRC. Replay may fail, but not with an
 * assertion error.
 */
export const machineLogs: FuzzTarget = {
  name: 'machine logs',
  weight: 1,
  run(random, inputs) {
    const isMutated = random.chance(0.8)
    const records = Array.from({ length: 1 + random.below(8) }, () => {
      const { key, value, headers = [] } = codec.encode(eventOf(random))
      return { key, value: isMutated && random.chance(0.5) ? mutated(random, value!) : value, headers }
    })
    const batch = encodeBatch({ records })
    inputs.set('batch', batch)
    const adapter = new ServiceAdapter(
      new WordCount({ add: () => {} }),
      () => 'no-topic',
      new PoisonPills(silentLogger, 0),
      BATCH_BYTES_MAX,
    )
    try {
      visitEventBatch(batch, codec, adapter)
      let eventCount = 0
      for (const _ of adapter.checkpoint())
        invariant(++eventCount < CHECKPOINT_EVENTS_MAX, 'a checkpoint must be finite')
      return isMutated ? 'mutated log applied' : 'log applied'
    } catch (error) {
      invariant(isMutated, 'an unmodified log must be applied')
      if (error instanceof AssertionError) throw error
      return `log rejected: ${(error as Error).name}`
    }
  },
}

function eventOf(random: Random): AdapterEvent<WordEvent> {
  if (random.chance(0.3))
    return { internal: null, event: { kind: 'count', word: `w${random.below(3)}`, count: 1 } }
  return { internal: ownEventOf(random), event: null }
}

function ownEventOf(random: Random): InternalEvent {
  const topicId = uuidFromBytes(Buffer.alloc(16, random.below(2)), 0)
  const target = { topicId, partition: random.below(2) }
  const sequence = random.below(20)
  const record = { key: random.chance(0.5) ? null : Buffer.from('k'), value: random.bytes(random.below(9)) }
  return random.pick<InternalEvent>([
    { kind: 'effects', target, firstSequence: sequence, timestamp: 1, records: [record, record] },
    { kind: 'delivered', target, sequence },
    {
      kind: 'target',
      target,
      epoch: 0,
      epochStart: 0,
      nextSequence: sequence + 1,
      deliveredSequence: sequence,
    },
    ...toValueBlocks([{ key: sequence, text: 'é'.repeat(random.below(9)) }]),
    { kind: 'topic-deleted', topicId },
    { kind: 'producer', producerId: sequence },
    { kind: 'position', source: target, offset: sequence, missed: 0 },
  ])
}
