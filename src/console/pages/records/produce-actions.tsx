import type { StoredRecord } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import type { IdempotencyHeader } from '../../lib/bulk.ts'
import { cliCommand, shellQuote } from '../../lib/cli-command.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { type Binding, SelectField, TextField } from '../../ui/fields.tsx'
import { Collapsible } from '../../ui/layout.tsx'
import { TopicField } from '../topics/topic-field.tsx'
import { type Content, recordId } from './record-content.ts'
import { reloadRecords } from './use-record-search.ts'

/** A record in a form. Fields that the user does not edit keep their exact bytes. */
export type Draft = Pick<StoredRecord, 'topic' | 'key' | 'value' | 'headers'> & { readonly partition: string }

const ENCODINGS = { text: 'Text', base64: 'Base64', null: 'Null' }

export function emptyDraft(topic: string): Draft {
  return { topic, key: null, value: '', headers: [], partition: '' }
}

function toRecord({ key, value, headers, partition }: Draft) {
  return {
    ...(key !== null && { key }),
    value,
    ...(headers.length > 0 && { headers }),
    ...(partition !== '' && { partition: Number(partition) }),
  }
}

export function produceCommand(draft: Draft): string {
  return `printf '%s\\n' ${shellQuote(JSON.stringify(toRecord(draft)))} | ${cliCommand('produce', [draft.topic], { 'from-json': true })}`
}

/** Writes a draft to its topic. */
export function produce(draft: Draft, header: IdempotencyHeader) {
  return api.POST('/v1/topics/{topic}/records', {
    params: { path: { topic: draft.topic }, header },
    body: toRecord(draft),
  })
}

/** The button that writes a new record. */
export function ProduceRecord({ topic }: { readonly topic: string }) {
  return (
    <Action
      label="Produce record"
      title={`Produce a record to ${topic}`}
      variant="primary"
      permission={['write', 'topic', topic]}
      initial={emptyDraft(topic)}
      fields={DraftFields}
      command={produceCommand}
      submit={produce}
      success="Record produced"
      onDone={reloadRecords}
    />
  )
}

/** The button that writes a copy of a record. `record` must not be shortened. */
export function ResendRecord({ record }: { readonly record: StoredRecord }) {
  return (
    <Action
      label="Resend"
      title={`Resend record ${recordId(record)}`}
      description="Writes a copy with a new timestamp. Fields that you do not edit keep their exact bytes."
      permission={['write', 'topic']}
      initial={{ ...record, partition: '' }}
      fields={(form) => (
        <>
          <TopicField label="Topic" required {...form.bind('topic')} />
          <DraftFields {...form} />
        </>
      )}
      command={produceCommand}
      submit={produce}
      success="Record resent"
      onDone={({ topic }) => topic === record.topic && reloadRecords()}
    />
  )
}

/** The form fields for a record's key, value, headers and partition. */
export function DraftFields({ values, set }: Pick<Form<Draft>, 'values' | 'set'>) {
  const { headers } = values
  return (
    <>
      <ContentField
        label="Key"
        value={values.key}
        onChange={(key) => set({ key: key === '' && values.key !== null ? null : key })}
      />
      <ContentField label="Value" rows={6} value={values.value} onChange={(value) => set({ value })} />
      <Collapsible summary={`Headers (${headers.length}) and partition`}>
        {headers.map(({ key, value }, index) => (
          <>
            <div class="field-pair">
              <TextField
                label={`Header ${index + 1} name`}
                value={key}
                onChange={(key) => set({ headers: headers.with(index, { key, value }) })}
              />
              <button
                type="button"
                aria-label={`Remove header ${index + 1}`}
                onClick={() => set({ headers: headers.toSpliced(index, 1) })}
              >
                Remove
              </button>
            </div>
            <ContentField
              label={`Header ${index + 1} value`}
              value={value}
              onChange={(value) => set({ headers: headers.with(index, { key, value }) })}
            />
          </>
        ))}
        <button type="button" onClick={() => set({ headers: [...headers, { key: '', value: '' }] })}>
          Add header
        </button>
        <TextField
          label="Partition"
          type="number"
          placeholder="Chosen from the key"
          value={values.partition}
          onChange={(partition) => set({ partition })}
        />
      </Collapsible>
    </>
  )
}

function ContentField({
  value,
  onChange,
  ...field
}: Binding<Content> & { readonly label: string; readonly rows?: number }) {
  const encoding = value === null ? 'null' : typeof value === 'string' ? 'text' : 'base64'
  const text = typeof value === 'string' ? value : (value?.base64 ?? '')
  return (
    <div class="field-pair">
      <TextField
        {...field}
        value={text}
        onChange={(next) => onChange(encoding === 'base64' ? { base64: next } : next)}
      />
      <SelectField
        label={`${field.label} type`}
        options={ENCODINGS}
        value={encoding}
        onChange={(next) => onChange({ text, base64: { base64: text }, null: null }[next])}
      />
    </div>
  )
}
