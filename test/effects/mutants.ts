import { edit, type Mutant } from '../faults/mutants.ts'

const RUNTIME = 'src/machine/runtime.js'
const CYCLE = 'src/machine/checkpoint-cycle.js'
const OUTBOX = 'src/machine/system/outbox.js'
const ANSWERS = 'src/machine/system/kept-answers.js'
const SHELL = 'src/machine/system/machine-shell.js'
const SENDER = 'src/machine/system/sender.js'
const READER = 'src/machine/system/source-reader.js'
/** The simulated partitions, whose part of the rules can be broken too. */
const TARGET = 'test/effects/target-partition.js'
const SOURCE = 'test/effects/source-partition.js'
/** The machine, whose author has to keep to some. */
const WORDS = 'test/support/word-count.js'

const mutant = (name: string, file: string, find: string, replace: string): Mutant => ({
  name,
  edits: [edit(file, find, replace)],
})

/**
 * Each takes out a rule that effects, sources and checkpoints rest on. Some can't be taken out, since nothing of the kind is there: a
 * window of batches under way, a checkpoint that another leader has begun, a partition that is chosen when a record is sent. Some are
 * not missed: that an unknown producer begins with 0 matters only to a target that has lost its state, since nothing is sent before what
 * is below it is there; and where a reader begins with the wrong slice, the machine tells it the right one.
 */
export const MUTANTS: readonly Mutant[] = [
  mutant(
    'an effect leaves before its decision is committed',
    RUNTIME,
    'this.#effects.add(effect, this.#stateEndOffset)',
    'this.#effects.add(effect, 0)',
  ),
  mutant(
    'the sequence of an effect is counted when it is applied',
    OUTBOX,
    'const target = this.#target(event.target, event.firstSequence);',
    'const target = this.#target(event.target, 0); event = { ...event, firstSequence: target.nextSequence };',
  ),
  mutant(
    'a topic that was made again is taken for the one before it',
    OUTBOX,
    'function partitionKey({ topicId, partition }) {',
    'function partitionKey({ topicId, partition }) { return String(partition);',
  ),
  mutant(
    'a machine sends under a producer id that may not be committed',
    SENDER,
    'return this.#producer;',
    'return this.#outbox.producerId !== null ? Promise.resolve(true) : this.#producer;',
  ),
  mutant(
    'silence is taken for an answer',
    SENDER,
    "case 'unavailable':",
    "case 'unavailable': return this.#answered(lane, outgoing.firstSequence + outgoing.records.length - 1);",
  ),
  mutant(
    'a target answers before the batch is committed',
    TARGET,
    "return this.#committedTo(this.#endOffset, { kind: 'committed' })",
    "return Promise.resolve({ kind: 'committed' })",
  ),
  mutant(
    'a target answers to a repetition before the batch is committed',
    TARGET,
    'return this.#committedTo(verdict.lastOffset + 1,',
    'return this.#committedTo(0,',
  ),
  mutant(
    'a target says what it has before that is committed',
    TARGET,
    "return this.#committedTo(this.#endOffset, { kind: 'out-of-order', lastSequence })",
    "return Promise.resolve({ kind: 'out-of-order', lastSequence })",
  ),
  mutant(
    'a target forgets the producer that was silent for longest',
    TARGET,
    'new ProducerStates()',
    'new ProducerStates({ producersMax: 1 })',
  ),
  mutant(
    'a sender does not go on behind what the target has',
    SENDER,
    'if (there !== null && there >= lane.answered)',
    'if (there !== null && there >= lane.answered) return false; if (false)',
  ),
  mutant('a topic that is gone is asked for ever', SENDER, 'return this.#gone(lane);', 'return false;'),
  mutant(
    'sequences go on behind 2^31 - 1',
    OUTBOX,
    'return (sequence - epochStart) % WIRE_SEQUENCES',
    'return sequence - epochStart',
  ),
  mutant(
    'how far a source was taken is known in memory alone',
    SHELL,
    'if (hasEvents || isNoted())',
    'if (isNoted())',
  ),
  mutant(
    'a slice is decided as a whole, however much comes of it',
    SHELL,
    'byteLength + owedBytes > this.#batchBytesMax / 4',
    'false',
  ),
  mutant(
    'records are taken that were taken before',
    SHELL,
    'slice.records.filter(({ offset }) => offset >= from)',
    'slice.records',
  ),
  mutant(
    'a digest is taken of which a part was taken before',
    SHELL,
    'const isPartlyTaken = slice.digest !== undefined && from > fromOffset',
    'const isPartlyTaken = false',
  ),
  mutant(
    'how far a digest goes is known in memory alone',
    SHELL,
    'hasEvents ||= more.length > 0',
    'void more.length',
  ),
  mutant(
    'a slice is taken although others before it are missing',
    SHELL,
    'const isGap = fromOffset > Math.max(from, startOffset)',
    'const isGap = false',
  ),
  mutant(
    'a position moves by the number of records',
    SHELL,
    'isLast ? endOffset :',
    'isLast ? from + records.length :',
  ),
  mutant(
    'nobody counts what was gone before it could be taken',
    SHELL,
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
    'a machine that was away is not asked again',
    READER,
    'if (here.length < this.#all.length)',
    'if (false)',
  ),
  mutant('a checkpoint leaves out how far sources were taken', SHELL, 'of this.inbox.checkpoint()', 'of []'),
  mutant('what comes again under its key is decided again', ANSWERS, 'this.#kept.set(id, kept)', 'void kept'),
  mutant(
    'idempotency keys are shared between users',
    ANSWERS,
    'function idOf({ user, key }) {',
    'function idOf({ user, key }) { return key;',
  ),
  mutant(
    'a checkpoint leaves out the answers that are kept',
    SHELL,
    'of this.#answers.checkpoint()',
    'of []',
  ),
  mutant('a checkpoint leaves out sequences', OUTBOX, 'yield wholeValueOf(target);', ''),
  mutant('a checkpoint leaves out what is owed', OUTBOX, 'yield effects;', ''),
  mutant(
    'a checkpoint leaves out the producer id',
    OUTBOX,
    "yield { kind: 'producer', producerId: this.producerId };",
    ';',
  ),
  mutant(
    'a change of a key that is not there makes one',
    WORDS,
    'const count = this.counts.get(event.word);',
    'const count = this.counts.get(event.word) ?? 0;',
  ),
  {
    name: 'an event changes a key by what another one has',
    edits: [
      edit(
        WORDS,
        '[this.#event(command.word, -count), this.#event(command.to, count)]',
        "[{ kind: 'moved', word: command.word, to: command.to }]",
      ),
      edit(
        WORDS,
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
    'a log begins anew before its checkpoint is committed',
    CYCLE,
    'if (this.#endOffset === null || highWatermark < this.#endOffset)',
    'if (this.#endOffset === null)',
  ),
  mutant(
    'a checkpoint counts its way through keys that come and go',
    'src/machine/state-map.js',
    'for (const [key, value] of this.#values) {',
    'for (let index = 0; index < this.#values.size; index++) { const [key, value] = [...this.#values][index];',
  ),
]
