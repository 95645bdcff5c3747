import { api, hasStatus } from '../../lib/api.ts'
import type { IdempotencyHeader } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'
import { SelectField, TextField, TimeField } from '../../ui/fields.tsx'
import { type Draft, DraftFields, emptyDraft, produce, produceCommand } from '../records/produce-actions.tsx'
import { TopicField } from '../topics/topic-field.tsx'

const DUE_HEADERS = { 'deliver-after': 'After a delay', 'deliver-at': 'At a time' }
const TIMING = {
  due: 'deliver-after' as keyof typeof DUE_HEADERS,
  'deliver-after': '5m',
  'deliver-at': '',
  id: '',
}

/** The button that creates the delay topic of a target topic. */
export function CreateDelayTopic() {
  return (
    <Action
      label="Create delay topic"
      variant="primary"
      permission={['create', 'topic']}
      initial={{ target: '' }}
      fields={({ values, bind }) => (
        <TopicField
          label="Deliver to topic"
          required
          hint={`Creates delay.${values.target || 'TOPIC'}, and the target topic if it does not exist.`}
          {...bind('target')}
        />
      )}
      command={({ target }) => cliCommand('topic create', [target], { delay: true, 'if-not-exists': true })}
      submit={({ target }) => createDelayTopic(target)}
      success="Delay topic created"
      onDone={({ target }) => navigate(['delayed', `delay.${target}`])}
    />
  )
}

async function createDelayTopic(target: string) {
  // The cursor starts the page just before the target, however many other names contain it.
  const query = { search: target, cursor: target.slice(0, -1), limit: 1000 }
  const { topics } = (await api.GET('/v1/topics', { params: { query } })).data
  const { partition_count } =
    topics.find(({ name }) => name === target) ??
    (await api.POST('/v1/topics', { body: { name: target } })).data
  // With equal partition counts, a delivered record keeps its partition number.
  return api.POST('/v1/topics', {
    body: {
      name: `delay.${target}`,
      ...(partition_count && { partition_count }),
      configs: { 'delayed.target': target },
    },
  })
}

function withDelayHeaders(values: Draft & typeof TIMING): Draft {
  const { due, id, headers } = values
  return {
    ...values,
    headers: [
      ...headers,
      { key: due, value: values[due] },
      ...(id ? [{ key: 'schedule-id', value: id }] : []),
    ],
  }
}

/** The button that writes a record to a delay topic. */
export function SendDelayedRecord({ topic }: { readonly topic: string }) {
  return (
    <Action
      label="Send delayed record"
      variant="primary"
      permission={['write', 'topic', topic]}
      initial={{ ...emptyDraft(topic), ...TIMING }}
      fields={({ values, set, bind }) => (
        <>
          <div class="field-row">
            <SelectField label="Deliver" options={DUE_HEADERS} {...bind('due')} />
            {values.due === 'deliver-at' ? (
              <TimeField label="Time" required {...bind('deliver-at')} />
            ) : (
              <TextField label="Delay" required hint="Such as 30s, 5m or 2h." {...bind('deliver-after')} />
            )}
          </div>
          <TextField
            label="Schedule ID"
            placeholder="Optional"
            hint="Replaces a waiting record that has the same ID and partition."
            {...bind('id')}
          />
          <DraftFields values={values} set={set} />
        </>
      )}
      command={(values) => produceCommand(withDelayHeaders(values))}
      submit={(values, header) => produce(withDelayHeaders(values), header)}
      success="Delayed record sent"
    />
  )
}

/** The button that cancels delayed records by their schedule IDs. */
export function CancelDelivery({ topic, ids }: { readonly topic: string; readonly ids: readonly string[] }) {
  const cancel = (schedule_id: string, header: IdempotencyHeader) =>
    api
      .DELETE('/v1/delayed/{topic}/{schedule_id}', { params: { path: { topic, schedule_id }, header } })
      .catch((error) => {
        throw hasStatus(error, 404) ? new Error('The record was already delivered or cancelled.') : error
      })
  return (
    <Action
      label="Cancel delivery"
      title={`Cancel ${ids.length === 1 ? ids[0] : formatCount(ids.length, 'record')}`}
      variant="danger"
      description="Cancels every waiting record with the same schedule ID, in all partitions. You can resend it from the delay topic until retention deletes it."
      permission={['write', 'topic', topic]}
      command={() => cliCommand('delayed cancel', [topic, ...new Set(ids)])}
      submit={(_, _header, sendEach) => sendEach([...new Set(ids)], cancel)}
      success="Delivery cancelled"
    />
  )
}
