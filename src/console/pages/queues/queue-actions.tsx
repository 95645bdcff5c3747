import type { Queue, QueueSettings } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { navigate, route } from '../../lib/router.ts'
import { precondition, type Saved } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { TextField } from '../../ui/fields.tsx'
import {
  applyTexts,
  DURATION,
  type FieldRows,
  Fields,
  flagsOf,
  NUMBER,
  RETRY_FIELDS,
  type Texts,
  textsOf,
} from '../definitions/definition-form.tsx'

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
  ],
  [
    {
      path: 'retention_ms',
      label: 'Keep finished jobs for',
      flag: 'retention',
      codec: DURATION,
      placeholder: '7d',
    },
    {
      path: 'retention_jobs',
      label: 'Finished jobs to keep',
      flag: 'retention-jobs',
      codec: NUMBER,
      placeholder: '10000',
    },
    {
      path: 'deduplication_window_ms',
      label: 'Deduplication window',
      flag: 'deduplication-window',
      codec: DURATION,
      placeholder: '5m',
    },
  ],
  [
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

/** The button that creates a queue, or edits `saved`. */
export function SaveQueue({ saved }: { readonly saved?: Saved<Queue> }) {
  const name = saved?.definition.name ?? ''
  const build = (texts: Texts) => applyTexts<QueueSettings>(QUEUE_FIELDS, texts, {})
  return (
    <Action<Texts, { data: Queue }>
      {...(saved
        ? { label: 'Edit', title: `Edit ${name}`, submitLabel: 'Save' }
        : { label: 'Create queue', variant: 'primary' })}
      isWide
      permission={saved ? ['alter', 'queue', name] : ['alter', 'queue']}
      initial={{ queue: name, ...textsOf(QUEUE_FIELDS, saved?.definition ?? {}) }}
      fields={(form) => (
        <>
          {!saved && <TextField label="Name" required {...form.bind('queue')} />}
          <Fields rows={ROWS} form={form} />
        </>
      )}
      command={(texts) =>
        cliCommand('queue set', [texts['queue']!], { ...flagsOf(QUEUE_FIELDS, texts, build(texts)) })
      }
      submit={(texts, header) =>
        api.PUT('/v1/queues/{queue}', {
          params: { path: { queue: texts['queue']! }, header: { ...header, ...precondition(saved) } },
          body: build(texts),
        })
      }
      success="Queue saved"
      onDone={(_, { data }) => saved || navigate(['queues', data.name])}
    />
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
