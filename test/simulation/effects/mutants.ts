import { edit, type Mutant } from '../../harness/mutant.ts'

const PROCESSOR = 'src/state-machine/command-processor.js'
const CYCLE = 'src/state-machine/rolling-checkpoint.js'
const OUTPUT_BUFFER = 'src/state-machine/service/output-buffer/output-buffer.js'
const STORED_REPLIES = 'src/state-machine/service/requests/session-table.js'
const ADAPTER = 'src/state-machine/service/adapter/service-adapter.js'
const BUILDER = 'src/state-machine/service/adapter/decision-builder.js'
const INPUT = 'src/state-machine/service/input/input-decisions.js'
const SENDER = 'src/state-machine/service/output-buffer/output-sender.js'
const READER = 'src/state-machine/service/input/source-reader.js'
/**
 * The compiled file of the simulated output partition. It implements part of the exactly-once protocol, so
 * mutation tests edit it too.
 */
const TARGET = 'test/simulation/effects/target-partition.js'
const SOURCE = 'test/simulation/effects/source-partition.js'
/** The example state machine, for the rules that service authors must follow. */
const WORD_COUNT = 'test/support/fakes/word-count.js'

const mutant = (name: string, file: string, find: string, replace: string): Mutant => ({
  name,
  edits: [edit(file, find, replace)],
})

/**
 * Each mutant removes a rule that effects, sources or checkpoints rely on.
 *
 * Some hazards have no mutant because the design excludes them: several batches in flight, resuming another
 * leader's checkpoint, and choosing the partition at send time. Two rules are redundant. Batches are sent one
 * at a time, so only a target that lost its state needs unknown producers to start at sequence 0. If a reader
 * starts at the wrong slice, the state machine returns the correct position.
 */
export const MUTANTS: readonly Mutant[] = [
  mutant(
    'an effect is sent before its decision is committed',
    PROCESSOR,
    'this.#effects.add(effect, this.#writer.endOffset)',
    'this.#effects.add(effect, 0)',
  ),
  mutant(
    'the sequence number of an effect is assigned at apply time',
    OUTPUT_BUFFER,
    'const target = this.#getOrCreateTarget(event.target, event.firstSequence);',
    'const target = this.#getOrCreateTarget(event.target, 0); event = { ...event, firstSequence: target.nextSequence };',
  ),
  mutant(
    'a re-created topic is confused with the deleted one',
    OUTPUT_BUFFER,
    'function partitionKey({ topicId, partition }) {',
    'function partitionKey({ topicId, partition }) { return String(partition);',
  ),
  mutant(
    'effects are sent with an uncommitted producer ID',
    SENDER,
    'return this.#producerIdCommit;',
    'return this.#outputBuffer.producerId !== null ? Promise.resolve(true) : this.#producerIdCommit;',
  ),
  mutant(
    'a timeout counts as an acknowledgement',
    SENDER,
    "case 'unavailable':",
    "case 'unavailable': return this.#onAcknowledged(progress, outgoing.firstSequence + outgoing.records.length - 1);",
  ),
  mutant(
    'a target acknowledges a batch before it is committed',
    TARGET,
    "return this.#committedTo(this.#endOffset, { kind: 'committed' })",
    "return Promise.resolve({ kind: 'committed' })",
  ),
  mutant(
    'a target acknowledges a duplicate before the original is committed',
    TARGET,
    'return this.#committedTo(verdict.lastOffset + 1,',
    'return this.#committedTo(0,',
  ),
  mutant(
    'a target reports an uncommitted last sequence number',
    TARGET,
    "return this.#committedTo(this.#endOffset, { kind: 'out-of-order', lastSequence })",
    "return Promise.resolve({ kind: 'out-of-order', lastSequence })",
  ),
  mutant(
    'a target evicts the least recently active producer',
    TARGET,
    'new ProducerStateManager()',
    'new ProducerStateManager({ producersMax: 1 })',
  ),
  mutant(
    'a sender does not resume after the last sequence number of the target',
    SENDER,
    'if (targetSequence !== null && targetSequence >= progress.ackedSequence)',
    'if (targetSequence !== null && targetSequence >= progress.ackedSequence) return false; if (false)',
  ),
  mutant(
    'writes to a deleted topic are retried forever',
    SENDER,
    'return this.#onTopicDeleted(progress);',
    'return false;',
  ),
  mutant(
    'sequence numbers do not wrap after 2^31 - 1',
    OUTPUT_BUFFER,
    'return (sequence - epochStart) % WIRE_SEQUENCE_MODULUS',
    'return sequence - epochStart',
  ),
  mutant(
    'the source position is not persisted with the events',
    INPUT,
    'const hasChanges = outcome.events.length + outcome.timers.length > 0',
    'const hasChanges = false',
  ),
  mutant(
    'timers and undeliverable records are not split when their output is too large',
    BUILDER,
    'byteLength + effectBytes > groupBytes',
    'false',
  ),
  mutant(
    'source records are consumed twice',
    INPUT,
    'isConsumed || isPartlyConsumed',
    '(!isConsumed && isPartlyConsumed)',
  ),
  mutant(
    'a partly consumed digest is consumed again',
    INPUT,
    'const isPartlyConsumed = slice.digest !== undefined && from > fromOffset',
    'const isPartlyConsumed = false',
  ),
  mutant(
    'a slice is consumed despite a gap before it',
    INPUT,
    'const isGap = fromOffset > Math.max(from, startOffset)',
    'const isGap = false',
  ),
  mutant(
    'the source position advances by record count instead of offset',
    INPUT,
    'offset: endOffset, missed',
    'offset: from + (slice.digest?.records.length ?? 0), missed',
  ),
  mutant(
    'records deleted before consumption are not counted as missed',
    INPUT,
    'Math.max(0, Math.min(startOffset, endOffset) - from)',
    '0',
  ),
  mutant(
    'records of open transactions are read',
    SOURCE,
    'partition.lastStableOffset(partition.committedEnd)',
    'partition.committedEnd',
  ),
  mutant('aborted records are read', SOURCE, "this.#partition.fateOf(entry) !== 'committed'", 'false'),
  mutant(
    'a reader does not retry an unavailable state machine',
    READER,
    'if (ready.length < this.#states.length)',
    'if (false)',
  ),
  mutant('a checkpoint omits source positions', ADAPTER, 'of this.inbox.checkpoint()', 'of []'),
  mutant(
    'a retry with the same idempotency key is executed again',
    STORED_REPLIES,
    'session.replies.set(part, stored)',
    'void stored',
  ),
  mutant(
    'idempotency keys are shared between users',
    'src/state-machine/service/requests/session.js',
    'function requestOfKey(user, { key, requestHash }) {',
    "function requestOfKey(user, { key, requestHash }) { user = '';",
  ),
  mutant('a checkpoint omits stored replies', ADAPTER, 'of this.#sessions.checkpoint()', 'of []'),
  mutant('a checkpoint omits sequence numbers', OUTPUT_BUFFER, 'yield toTargetEvent(target);', ''),
  mutant('a checkpoint omits pending effects', OUTPUT_BUFFER, 'yield effects;', ''),
  mutant(
    'a checkpoint omits the producer ID',
    OUTPUT_BUFFER,
    "yield { kind: 'producer', producerId: this.producerId };",
    ';',
  ),
  mutant(
    'a delta event creates a missing key',
    WORD_COUNT,
    'const count = this.counts.get(event.word);',
    'const count = this.counts.get(event.word) ?? 0;',
  ),
  {
    name: 'an event derives the value of one key from another key',
    edits: [
      edit(
        WORD_COUNT,
        '[this.#event(command.word, -count), this.#event(command.to, count)]',
        "[{ kind: 'moved', word: command.word, to: command.to }]",
      ),
      edit(
        WORD_COUNT,
        "case 'next-id':",
        `case 'moved': {
          const sum = (this.counts.get(event.word) ?? 0) + (this.counts.get(event.to) ?? 0);
          this.counts.delete(event.word);
          if (sum === 0) this.counts.delete(event.to);
          else this.counts.set(event.to, sum);
          return;
        }
        case 'next-id':`,
      ),
    ],
  },
  mutant(
    'the log start advances before the checkpoint is committed',
    CYCLE,
    'if (this.#endOffset === null || highWatermark < this.#endOffset)',
    'if (this.#endOffset === null)',
  ),
  mutant(
    'a checkpoint iterates by index while keys are added and deleted',
    'src/state-machine/state-map.js',
    'for (const [key, value] of this.#values) {',
    'for (let index = 0; index < this.#values.size; index++) { const [key, value] = [...this.#values][index];',
  ),
]
