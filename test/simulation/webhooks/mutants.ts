import { edit, type Mutant } from '../../harness/mutant.ts'

const FOLDER = 'src/extensions/webhooks/worker'
const DISPATCHER = `${FOLDER}/webhook-dispatcher.js`
const ORDERING = `${FOLDER}/ordering-queues.js`
const RECEIVER = `${FOLDER}/receiver-state.js`
const PROGRESS = `${FOLDER}/partition-progress.js`
const COMMITTER = `${FOLDER}/progress-committer.js`
const SCAN = `${FOLDER}/partition-scan.js`
const BACKLOG = `${FOLDER}/backlog-index.js`
const WORKER = `${FOLDER}/webhook-worker.js`
const LOADER = `${FOLDER}/record-loader.js`

const mutant = (name: string, file: string, find: string, replace: string): Mutant => ({
  name,
  edits: [edit(file, find, replace)],
})

/** Deliberate bugs in webhook delivery that the simulation must detect. */
export const MUTANTS: readonly Mutant[] = [
  mutant('a failed record is not retried', DISPATCHER, 'if (plannedDelayMs === null)', 'if (true)'),
  mutant(
    'no dead letter is written after the last retry',
    DISPATCHER,
    'this.#dependencies.committer.addDeadLetter(delivery, attempt, ',
    '((callback) => callback())(',
  ),
  mutant('retries have no delay', DISPATCHER, 'Math.max(plannedDelayMs, requestedDelayMs)', '0'),
  mutant('delivery ordering is ignored', ORDERING, 'return queue === undefined', 'return true'),
  mutant(
    'restored records ignore partition ordering',
    DISPATCHER,
    "definition.ordering === 'partition'",
    'false',
  ),
  mutant('restored records ignore key ordering', DISPATCHER, "definition.ordering === 'key'", 'false'),
  mutant('new records overtake restored records with the same key', DISPATCHER, 'this.#restoring > 0 ||', ''),
  mutant('the concurrency limit is ignored', RECEIVER, 'concurrency - inFlight', '1'),
  mutant('requests do not count against the rate limit', RECEIVER, 'this.#rateLimiter?.consume()', ''),
  mutant('a failover resets the rate limit', RECEIVER, 'if (!isNew && isShort)', 'if (false)'),
  mutant(
    'Retry-After is ignored',
    RECEIVER,
    'this.#throttledUntilMs = Math.max(this.#throttledUntilMs, nowMs + throttleMs)',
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
    DISPATCHER,
    'throttleBackoffMs(retry, delivery.throttles,',
    'throttleBackoffMs(retry, 1,',
  ),
  mutant(
    'a paused webhook keeps sending',
    DISPATCHER,
    'this.#webhook.pause !== null || committer',
    'committer',
  ),
  mutant('max_parked is ignored', DISPATCHER, 'this.#parkedCount >= this.#parkedMax', 'false'),
  mutant('a success does not reset the failure period', RECEIVER, 'isDelivered ? null :', ''),
  mutant('an unread record is treated as deleted', LOADER, 'if (offset >= found.endOffset)', 'if (false)'),
  mutant(
    'in-flight deliveries are not committed as pending',
    PROGRESS,
    'upserted.push([offset, delivery.attempts, delivery.dueMs])',
    '',
  ),
  mutant('scanned records are not committed as pending', PROGRESS, 'sharedOffset - 1', '-1'),
  mutant(
    'the cursor does not cover failed records',
    PROGRESS,
    'lastOffset = Math.max(lastOffset, offset)',
    '',
  ),
  mutant('attempt counts are not committed', PROGRESS, 'this.#changed.add(delivery)', ''),
  mutant(
    'finished deliveries are dropped after a failed commit',
    PROGRESS,
    'this.#finished = [...prepared.finished, ...this.#finished]',
    '',
  ),
  mutant('a rejected commit is treated as successful', COMMITTER, 'this.#requeue(batch)', ''),
  mutant('empty progress updates are committed', COMMITTER, 'return count > 0;', 'return true;'),
  mutant(
    'records deleted by retention are not reported as missed',
    SCAN,
    'this.#dependencies.onRecordsMissed(progress, firstOffset',
    'void (firstOffset',
  ),
  mutant(
    'expired deliveries are dropped without a dead letter',
    DISPATCHER,
    "void this.#deadLetterQueue(expired, 'expired')",
    'for (const delivery of expired) this.#finish(delivery)',
  ),
  mutant(
    'one full webhook blocks a shared scan',
    SCAN,
    'if (fullCount < size && (isMinority || nowMs >= deadlineMs))',
    'if (false)',
  ),
  mutant(
    'a joining webhook does not wake a blocked scan',
    SCAN,
    'this.subscriptions.add(progress);',
    'this.subscriptions.add(progress); const { wake } = this; void wake; if (this.#isRunning) return;',
  ),
  mutant(
    'a paused webhook skips new records',
    SCAN,
    'progress.setDetached(true);\n        this.#dependencies.onPositionChanged(progress);\n    }\n    close',
    '}\n    close',
  ),
  mutant('a backlog grows across a gap', BACKLOG, 'backlog.endOffset < offset ||', ''),
  mutant(
    'a backlog skips the records that a lookup left out',
    BACKLOG,
    'endOffset: nextOffset,',
    'endOffset,',
  ),
  mutant(
    'only one webhook discovers a new partition',
    WORKER,
    'topicsReadBy(stored).includes(name)',
    'false',
  ),
  mutant(
    'a recreated webhook continues the deliveries of the deleted one',
    WORKER,
    'if (this.#running.get(id)?.stored !== stored)',
    'if (false)',
  ),
]
