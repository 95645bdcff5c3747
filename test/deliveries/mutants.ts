import { edit, type Mutant } from '../faults/mutants.ts'

const DELIVERY = 'src/extensions/webhooks/delivery'
const OUTLET = `${DELIVERY}/outlet.js`
const LANES = `${DELIVERY}/lanes.js`
const RECEIVER = `${DELIVERY}/receiver.js`
const TRACK = `${DELIVERY}/track.js`
const NOTES = `${DELIVERY}/notes.js`
const SCAN = `${DELIVERY}/scan.js`
const SCANS = `${DELIVERY}/source-scans.js`
const WORKER = `${DELIVERY}/worker.js`
const LOADER = `${DELIVERY}/record-loader.js`
const PACER = `${DELIVERY}/pacer.js`

const mutant = (name: string, file: string, find: string, replace: string): Mutant => ({
  name,
  edits: [edit(file, find, replace)],
})

/** Each takes out a rule of the deliveries. */
export const MUTANTS: readonly Mutant[] = [
  mutant('a record that fails is given up at once', OUTLET, 'if (pause === null)', 'if (true)'),
  mutant(
    'a record that was given up has no dead letter',
    OUTLET,
    'this.#ports.notes.letter(delivery, attempt, ',
    '((noted) => noted())(',
  ),
  mutant('nobody waits between attempts', OUTLET, 'Math.max(pause, askedMs)', '0'),
  mutant('a record does not wait for the one before it', LANES, 'return lane === undefined', 'return true'),
  mutant(
    'restored records of a partition are in no order',
    OUTLET,
    "definition.ordering === 'partition'",
    'false',
  ),
  mutant('restored records of a key are in no order', OUTLET, "definition.ordering === 'key'", 'false'),
  mutant('new records do not wait for the keys of restored ones', OUTLET, 'this.#restoring > 0 ||', ''),
  mutant('there are as many requests as there are records', RECEIVER, 'concurrency - sendingCount', '1'),
  mutant('nothing is charged for a request', RECEIVER, 'this.#pacer?.use()', ''),
  mutant('a worker sends as if there had been none before it', PACER, 'if (!isNew && isShort)', 'if (false)'),
  mutant(
    'a webhook that asks for quiet gets more',
    RECEIVER,
    'this.#quietUntilMs = Math.max(this.#quietUntilMs, nowMs + quietMs)',
    '',
  ),
  mutant(
    'a rejected record counts against the circuit breaker',
    RECEIVER,
    "cause === null || cause === 'record'",
    'cause === null',
  ),
  mutant(
    'a throttled record has no backoff',
    OUTLET,
    'backoffMs(retry, delivery.throttles,',
    'backoffMs(retry, 1,',
  ),
  mutant('a webhook that is halted gets more', OUTLET, 'this.#webhook.halt === null && !notes', '!notes'),
  mutant('a webhook is never full', OUTLET, 'this.#parkedCount >= this.#parkedMax', 'false'),
  mutant('a success does not end a time of failures', RECEIVER, 'isDelivered ? null :', ''),
  mutant(
    'what is sent of a topic that is gone keeps its place',
    OUTLET,
    'track === null || delivery.track === track',
    'track === null',
  ),
  mutant(
    'a record that could not be read is taken for deleted',
    LOADER,
    'if (offset >= found.endOffset)',
    'if (false)',
  ),
  mutant(
    'what is under way is not noted as open',
    TRACK,
    'opened.push([offset, delivery.attempts, delivery.dueMs])',
    '',
  ),
  mutant('what was seen is not noted as open', TRACK, 'seenOffset - 1', '-1'),
  mutant('what has failed lies behind the cursor', TRACK, 'lastOffset = Math.max(lastOffset, offset)', ''),
  mutant('the attempts of a record are forgotten', TRACK, 'this.#changed.add(delivery)', ''),
  mutant(
    'what was not noted is forgotten',
    TRACK,
    'this.#finished = [...taken.finished, ...this.#finished]',
    '',
  ),
  mutant('a machine that refuses is taken for one that notes', NOTES, 'this.#putBack(taken)', ''),
  mutant('notes of nothing', NOTES, 'return count > 0;', 'return true;'),
  mutant(
    'records that are gone are not told',
    SCAN,
    'this.#ports.missed(track, firstOffset',
    'void (firstOffset',
  ),
  mutant(
    'all wait for one that is full',
    SCAN,
    'if (full < size && (full * 2 <= size || nowMs >= endMs))',
    'if (false)',
  ),
  mutant(
    'whoever joins waits with those that are full',
    SCAN,
    'this.audience.add(track);',
    'this.audience.add(track); const { wake } = this; void wake; if (this.#isRunning) return;',
  ),
  mutant(
    'one that is halted has seen what comes',
    SCANS,
    'track.goApart(true);\n        this.#ports.moved(track);\n    }\n    close',
    '}\n    close',
  ),
  mutant(
    'a new partition is found for one webhook alone',
    WORKER,
    'topicsOf(webhook.definition).includes(name)',
    'false',
  ),
  mutant(
    'a webhook that is made again goes on with the deliveries of the former one',
    WORKER,
    'if (this.#served.get(id)?.held !== held)',
    'if (false)',
  ),
]
