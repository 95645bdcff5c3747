import type { Queue, QueueSettings } from '../../../../sdk/javascript/src/generated/paths.ts'
import { describeJobLoss } from '../../../kafka-client/admin/job-retention-loss.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { navigate, route } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { precondition, type Saved } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { ConfirmDeletion, requireConfirmed } from '../../ui/confirm-deletion.tsx'
import { TextField } from '../../ui/fields.tsx'
import { Notice } from '../../ui/status.tsx'
import {
  applyTexts,
  DURATION,
  type Field,
  type FieldRows,
  Fields,
  flagsOf,
  NUMBER,
  RETRY_FIELDS,
  settingsOf,
  type Texts,
  textsOf,
} from '../definitions/definition-form.tsx'

/** Returns the fields of the queue's rate limit, or of the rate limit of each group. */
function rateFields(path: string, label: string): Field[] {
  const when = (texts: Texts) => texts[`${path}.limit`] !== ''
  return [
    { path: `${path}.limit`, label, codec: NUMBER, hint: 'Attempts that can start per window.' },
    { path: `${path}.window`, label: `${label} window`, required: true, hint: 'Such as 1s or 1m.', when },
    { path: `${path}.algorithm`, label: `${label} algorithm`, options: ALGORITHMS, when },
    {
      path: `${path}.burst`,
      label: `${label} burst`,
      codec: NUMBER,
      when: (texts) => when(texts) && texts[`${path}.algorithm`]!.endsWith('bucket'),
    },
  ]
}

/** Returns the retention fields of completed jobs, which also apply to cancelled ones, or of failed jobs. */
function retentionFields(prefix: '' | 'failed_', state: string): Field[] {
  const flag = `${prefix.replace('_', '-')}retention`
  return [
    {
      path: `${prefix}retention_ms`,
      label: `Keep ${state} jobs for`,
      flag,
      codec: DURATION,
      placeholder: prefix ? 'No limit' : '7d',
    },
    {
      path: `${prefix}retention_jobs`,
      label: `Number of ${state} jobs to keep`,
      flag: `${flag}-jobs`,
      codec: NUMBER,
      placeholder: prefix ? 'No limit' : '10000',
    },
  ]
}

const ALGORITHMS = {
  '': 'Sliding window',
  fixed_window: 'Fixed window',
  token_bucket: 'Token bucket',
  leaky_bucket: 'Leaky bucket',
}

const ROWS: FieldRows = [
  [
    ...RETRY_FIELDS,
    {
      path: 'retry.delay_max_ms',
      label: 'Longest retry delay',
      flag: 'retry-delay-max',
      codec: DURATION,
      placeholder: '1h',
    },
    {
      path: 'retry.jitter',
      label: 'Retry jitter (0 to 1)',
      codec: NUMBER,
      placeholder: '0.5',
    },
  ],
  [
    { path: 'timeout_ms', label: 'Timeout per attempt', flag: 'timeout', codec: DURATION },
    {
      path: 'retry.stalls',
      label: 'Lost leases to allow',
      codec: NUMBER,
      placeholder: '1',
      hint: 'These use no attempt. With 0 and one attempt, a job starts at most once.',
    },
    {
      path: 'concurrency',
      label: 'Concurrency',
      flag: 'concurrency',
      codec: NUMBER,
      hint: 'Across all workers.',
    },
    { path: 'group_concurrency', label: 'Group concurrency', flag: 'group-concurrency', codec: NUMBER },
  ],
  rateFields('rate_limit', 'Rate limit'),
  rateFields('group_rate_limit', 'Group rate limit'),
  retentionFields('', 'completed'),
  retentionFields('failed_', 'failed'),
  [
    {
      path: 'deduplication_window_ms',
      label: 'Deduplication window',
      flag: 'deduplication-window',
      codec: DURATION,
      placeholder: '0s',
    },
    {
      path: 'dead_letter',
      label: 'Dead-letter topic',
      flag: 'dead-letter',
      hint: 'An existing topic for the jobs that fail permanently.',
    },
  ],
]

/** The settings of a queue. Each placeholder is the broker's default. */
export const QUEUE_FIELDS = ROWS.flat()

/** Returns the `queue set` command for a form. A comment names the settings for which the CLI has no option. */
function setCommand(texts: Texts, settings: QueueSettings, replace: boolean): string {
  const rate = (limit: QueueSettings['rate_limit']) => limit && `${limit.limit}/${limit.window}`
  const command = cliCommand('queue set', [texts['queue']!], {
    ...flagsOf(
      QUEUE_FIELDS.filter(({ flag }) => flag),
      texts,
      settings,
    ),
    'rate-limit': rate(settings.rate_limit),
    'group-rate-limit': rate(settings.group_rate_limit),
    replace,
  })
  const omitted = Object.keys(
    settingsOf(
      QUEUE_FIELDS.filter(({ flag, path }) => !flag && !/limit\.(limit|window)$/.test(path)),
      settings,
    ),
  )
  return omitted.length === 0 ? command : `# The CLI uses the default for: ${omitted.join(', ')}\n${command}`
}

/** The button that creates a queue, or edits `saved`. */
export function SaveQueue({ saved }: { readonly saved?: Saved<Queue> }) {
  const name = saved?.definition.name ?? ''
  const build = (texts: Texts) => applyTexts<QueueSettings>(QUEUE_FIELDS, texts, saved?.definition ?? {})
  return (
    <Action<Texts, { data: Queue }>
      {...(saved
        ? { label: 'Edit', title: `Edit ${name}`, submitLabel: 'Save' }
        : { label: 'Create queue', variant: 'primary' })}
      isWide
      permission={saved ? ['alter', 'queue', name] : ['alter', 'queue']}
      initial={{ queue: name, confirmed: '', ...textsOf(QUEUE_FIELDS, saved?.definition ?? {}) }}
      fields={(form) => (
        <>
          {!saved && <TextField label="Name" required {...form.bind('queue')} />}
          <Fields rows={ROWS} form={form} />
          <ConfirmDeletion noun="jobs" {...form.bind('confirmed')} />
        </>
      )}
      command={(texts) => setCommand(texts, build(texts), saved !== undefined)}
      submit={async (texts, header) => {
        const path = { queue: texts['queue']! }
        const body = build(texts)
        if (saved)
          await requireConfirmed(texts['confirmed']!, body, async () => {
            const { data } = await api.GET('/v1/queues/{queue}', { params: { path } })
            return describeJobLoss(data, body, Date.now(), (query) =>
              api.GET('/v1/queues/{queue}/jobs', { params: { path, query } }),
            )
          })
        return api.PUT('/v1/queues/{queue}', {
          params: { path, header: { ...header, ...precondition(saved) } },
          body,
        })
      }}
      success="Queue saved"
      onDone={(_, { data }) => saved || navigate(['queues', data.name])}
    />
  )
}

/** The button that pauses a queue, or resumes it if it is paused. */
export function PauseQueue({ queue: { name, status } }: { readonly queue: Queue }) {
  const [verb, label, effect] = status.paused
    ? (['resume', 'Resume', 'Workers receive the waiting jobs again.'] as const)
    : (['pause', 'Pause', 'No job starts. Running jobs continue, and you can still enqueue.'] as const)
  return (
    <Action
      label={label}
      title={`${label} ${name}`}
      description={effect}
      permission={['alter', 'queue', name]}
      command={() => cliCommand(`queue ${verb}`, [name])}
      submit={(_, header) =>
        api.POST(`/v1/queues/{queue}/${verb}`, { params: { path: { queue: name }, header } })
      }
      success={`${label}d ${name}`}
    />
  )
}

/** Warns about the schedules that enqueue their jobs in these queues. */
function TargetingSchedules({ queues }: { readonly queues: readonly string[] }) {
  const load = async (signal: AbortSignal) => {
    const ids: string[] = []
    for (const queue of queues) {
      const { data } = await api.GET('/v1/schedules', { params: { query: { queue, limit: 10 } }, signal })
      ids.push(...data.schedules.map(({ id }) => id), ...(data.next === null ? [] : ['…']))
    }
    return { data: ids }
  }
  const { data: ids = [], error } = useQuery(queues, load, { refreshMs: null })
  if (error) return <Notice tone="warning" title="The schedules that use this queue could not be checked" />
  return ids.length === 0 ? null : (
    <Notice tone="warning" title="These schedules will be blocked, because they enqueue jobs here">
      {ids.join(', ')}
    </Notice>
  )
}

/** The button that deletes queues with their jobs. */
export function DeleteQueues({ names }: { readonly names: readonly string[] }) {
  const subject = names.length === 1 ? names[0]! : formatCount(names.length, 'queue')
  return (
    <Action
      label="Delete"
      title={`Delete ${subject}`}
      description="All jobs are deleted too, including those that are waiting or running."
      variant="danger"
      confirmText={confirmationOf(names, 'queue')}
      permission={names.map((name) => ['delete', 'queue', name] as const)}
      fields={() => <TargetingSchedules queues={names} />}
      command={() => cliCommand('queue delete', names)}
      submit={(_, _header, sendEach) =>
        sendEach(names, (queue, header) =>
          api.DELETE('/v1/queues/{queue}', { params: { path: { queue }, header } }),
        )
      }
      success={`Deleted ${subject}`}
      onDone={() => route.value.segments.length > 1 && navigate(['queues'])}
    />
  )
}
