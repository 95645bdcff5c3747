import { edit, type Mutant } from '../../../harness/mutant.ts'

/** A mutant of the failover. `symptom` matches the violation that it must cause. */
interface StandbyMutant extends Mutant {
  readonly symptom: RegExp
}

/** Makes a standby drop the last records of each backup, in the topics whose name contains `topic`. */
const dropTail = (topic: string, recordCount: number) =>
  edit(
    'src/backup/restore/restored-log.js',
    'if (nextOffset <= Math.max(startOffset, log.endOffset))',
    `if (nextOffset <= Math.max(startOffset, log.endOffset) || (entry.topic.includes('${topic}') && nextOffset > endOffset - ${recordCount}))`,
  )

export const STANDBY_MUTANTS: readonly StandbyMutant[] = [
  {
    name: 'a promotion skips no terms',
    symptom: /^token-reused/,
    edits: [
      edit(
        'src/backup/restore/restored-term.js',
        'TERMS_SKIPPED_MIN + Math.floor(random() * RANDOM_TERMS_MAX)',
        '1',
      ),
    ],
  },
  {
    name: 'a webhook-id has no leader epoch',
    symptom: /^id-mismatch/,
    edits: [edit('src/extensions/webhooks/message/message-id.js', 'toBase62(leaderEpoch)', '0')],
  },
  { name: 'a standby lacks the last record', symptom: /^lost: .*record/, edits: [dropTail('numbers', 1)] },
  { name: 'a standby lacks the last increments', symptom: /^miscount/, edits: [dropTail('counter', 5)] },
  {
    name: 'a standby lacks the last changes of jobs',
    symptom: /^lost: .*job/,
    edits: [dropTail('millrace_jobs', 200)],
  },
]
