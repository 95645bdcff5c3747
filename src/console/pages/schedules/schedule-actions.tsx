import { useState } from 'preact/hooks'
import type { NewSchedule, Schedule } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api, errorMessage, hasStatus } from '../../lib/api.ts'
import type { IdempotencyHeader } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { useSuggestions } from '../../lib/use-query.ts'
import { precondition, type Saved } from '../../lib/versions.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { SelectField, TextField, TimeField } from '../../ui/fields.tsx'
import { Notice } from '../../ui/status.tsx'
import { pipeJson } from '../definitions/definition-actions.tsx'
import { applyTexts, Fields, flagsOf, type Texts, textsOf } from '../definitions/definition-form.tsx'
import { findQueues } from '../queues/section.tsx'
import { findWebhooks } from '../webhooks/section.tsx'
import { CronParts, CronPreview, PRESETS } from './cron-editor.tsx'
import { FIELD_GROUPS, SCHEDULE_FIELDS, TARGET_FIELDS, TIMING_FIELDS } from './schedule-fields.ts'

const KINDS = {
  topic: 'Writes a record to a topic',
  webhook: 'Calls a webhook',
  queue: 'Enqueues a job',
}
const TRIGGERS = {
  time: 'Custom pattern',
  all: 'After other schedules (all)',
  any: 'After other schedules (any)',
}
const DRAFT: Partial<Schedule> = {
  pattern: '* * * * *',
  zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
}

/** The button that creates a schedule, or edits `saved`. */
export function SaveSchedule({ saved }: { readonly saved?: Saved<Schedule> }) {
  const { id = '', state: _, ...before } = saved?.definition ?? DRAFT
  const build = (texts: Texts) => ({
    ...applyTexts<NewSchedule>(SCHEDULE_FIELDS, texts, before),
    ...(texts['trigger'] !== 'time' && { pattern: '@manually' }),
  })
  const newTopic = ({ target: { topic } }: NewSchedule) => topic !== before.target?.topic && topic
  return (
    <Action<Texts, { data: Schedule }>
      {...(saved
        ? { label: 'Edit', title: `Edit ${id}`, submitLabel: 'Save' }
        : { label: 'Create schedule', variant: 'primary' })}
      isWide
      permission={saved ? ['alter', 'schedule', id] : ['alter', 'schedule']}
      initial={{
        id,
        trigger: Object.keys(before.depends_on ?? {})[0] ?? 'time',
        kind: Object.keys(before.target ?? {}).find((key) => key in KINDS) ?? 'topic',
        ...textsOf(SCHEDULE_FIELDS, before),
      }}
      fields={(form) => <ScheduleForm form={form} saved={saved?.definition} />}
      command={(texts) => {
        const definition = build(texts)
        const flags = flagsOf(SCHEDULE_FIELDS, texts, definition)
        const topic = newTopic(definition)
        const command = flags
          ? cliCommand('schedule set', [texts['id']!, definition.pattern], {
              ...flags,
              pattern: null,
              replace: saved !== undefined,
            })
          : pipeJson({ id: texts['id'], ...definition }, cliCommand('schedule import', ['/dev/stdin']))
        return topic
          ? `${cliCommand('topic create', [topic], { 'if-not-exists': true })}\n${command}`
          : command
      }}
      submit={(texts, header) => save(texts['id']!, build(texts), saved, header)}
      success="Schedule saved"
      onDone={(_, { data }) => saved || navigate(['schedules', data.id])}
    />
  )
}

/** Saves a schedule. Creates its target topic only if the broker has found nothing else wrong. */
async function save(
  id: string,
  body: NewSchedule,
  saved: Saved<Schedule> | undefined,
  header: IdempotencyHeader,
) {
  const put = (header: IdempotencyHeader) =>
    api.PUT('/v1/schedules/{id}', {
      params: { path: { id }, header: { ...header, ...precondition(saved) } },
      body,
    })
  try {
    return await put(header)
  } catch (error) {
    if (!/target topic \S+ does not exist/.test(errorMessage(error))) throw error
  }
  await api.POST('/v1/topics', { body: { name: body.target.topic! } }).catch((error) => {
    if (!hasStatus(error, 409)) throw error
  })
  return put({ 'Idempotency-Key': `${header['Idempotency-Key']}-again` })
}

function ScheduleForm({ form, saved }: { readonly form: Form<Texts>; readonly saved: Schedule | undefined }) {
  // A custom pattern can equal a preset.
  const [isCustom, setCustom] = useState(false)
  const { values, bind, set } = form
  const { trigger = '', pattern = '', kind = '' } = values
  const find = kind === 'queue' ? findQueues : findWebhooks
  const suggestions = useSuggestions(kind === 'topic' ? null : kind, values[`target.${kind}`]!, find) ?? []
  return (
    <>
      <div class="field-row">
        {!saved && <TextField label="Name" required {...bind('id')} />}
        <SelectField<string> label="Each run" options={KINDS} {...bind('kind')} />
        <Fields rows={[TARGET_FIELDS.map((field) => ({ ...field, suggestions }))]} form={form} />
      </div>
      <SelectField<string>
        label="When"
        options={{ ...PRESETS, ...TRIGGERS }}
        value={trigger === 'time' && !isCustom && Object.hasOwn(PRESETS, pattern) ? pattern : trigger}
        onChange={(choice) => {
          setCustom(choice === 'time')
          const custom = saved?.pattern ?? '30 2 * * *'
          set(
            choice in TRIGGERS ? { trigger: choice, pattern: custom } : { trigger: 'time', pattern: choice },
          )
        }}
      />
      <Fields rows={TIMING_FIELDS} form={form} />
      {trigger === 'time' && (
        <>
          <CronParts {...bind('pattern')} />
          <CronPreview texts={values} />
        </>
      )}
      {Object.entries(FIELD_GROUPS).map(([summary, rows]) => (
        <Fields key={summary} summary={summary} rows={rows} form={form} />
      ))}
    </>
  )
}

/** The button that starts one extra run of each schedule. */
export function RunNow({ ids }: { readonly ids: readonly string[] }) {
  return (
    <Action
      label="Run now"
      variant="primary"
      description={`Triggers one extra run of ${ids.join(', ')}. The regular run times do not change.`}
      permission={ids.map((id) => ['write', 'schedule', id] as const)}
      command={() => cliCommand('schedule trigger', ids)}
      submit={(_, _header, sendEach) =>
        sendEach(ids, (id, header) =>
          api.POST('/v1/schedules/{id}/trigger', { params: { path: { id }, header } }),
        )
      }
      success={`${formatCount(ids.length, 'run')} started`}
    />
  )
}

/** The button that runs a schedule for a range of past times. */
export function Backfill({ schedule: { id, pattern, state } }: { readonly schedule: Schedule }) {
  return (
    <Action
      label="Backfill"
      description="Starts one run for each scheduled time in a past range, even for times that have already run."
      permission={['write', 'schedule', id]}
      disabledReason={
        pattern === '@manually'
          ? 'This schedule has no run times of its own.'
          : state.backfill && 'A backfill is in progress.'
      }
      initial={{ start: '', end: `${new Date().toISOString().slice(0, 19)}.000Z` }}
      fields={({ bind }) => (
        <div class="field-row">
          <TimeField label="From" required {...bind('start')} />
          <TimeField label="Until" required {...bind('end')} />
        </div>
      )}
      command={({ start, end }) => cliCommand('schedule backfill', [id], { from: start, until: end })}
      submit={(body, header) =>
        api.POST('/v1/schedules/{id}/backfill', { params: { path: { id }, header }, body })
      }
      success="Backfill requested"
      result={({ data: { runs } }) => (
        <Notice>
          {runs === 0 ? 'The range contains no scheduled time.' : `${formatCount(runs, 'run')} queued.`}
        </Notice>
      )}
    />
  )
}
