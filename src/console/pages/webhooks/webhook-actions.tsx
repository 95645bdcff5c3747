import type { NewWebhook, Webhook } from '../../../../sdk/javascript/src/generated/paths.ts'
import { parseDuration } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { precondition, type Saved } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { SelectField, TextField, TimeField } from '../../ui/fields.tsx'
import { Notice } from '../../ui/status.tsx'
import { Code } from '../../ui/values.tsx'
import { TestResult } from '../../webhooks/test-result.tsx'
import { pipeJson } from '../definitions/definition-actions.tsx'
import { applyTexts, Fields, flagsOf, type Texts, textsOf } from '../definitions/definition-form.tsx'
import { BASIC_FIELDS, FIELD_GROUPS, secretUrlField, WEBHOOK_FIELDS } from './webhook-fields.ts'

const REDACTED = '[redacted]'
const PUBLIC_HEADER = /^(?:accept|content-type|origin|user-agent)$/i

/** The button that creates a webhook, or edits `saved`. */
export function SaveWebhook({ saved }: { readonly saved?: Saved<Webhook> }) {
  const { id = '', state: _, secrets = [], ...before } = saved?.definition ?? ({} as Partial<Webhook>)
  const { url = '' } = before
  // Like a password, a URL with a stored secret starts as an empty field.
  const isUrlSecret = url.includes(REDACTED)
  const rows = isUrlSecret ? BASIC_FIELDS.with(0, [secretUrlField(url)]) : BASIC_FIELDS
  const build = (texts: Texts) =>
    applyTexts<NewWebhook>(WEBHOOK_FIELDS, { ...texts, url: texts['url'] || url }, before)
  return (
    <Action<Texts, { data: Webhook }>
      {...(saved
        ? { label: 'Edit', title: `Edit ${id}`, submitLabel: 'Save' }
        : { label: 'Create webhook', variant: 'primary' })}
      isWide
      permission={saved ? ['alter', 'webhook', id] : ['alter', 'webhook']}
      initial={{ id, ...textsOf(WEBHOOK_FIELDS, before), ...(isUrlSecret && { url: '' }) }}
      fields={(form) => (
        <>
          {!saved && <TextField label="Name" required {...form.bind('id')} />}
          <Fields rows={rows} form={form} />
          {Object.entries(FIELD_GROUPS).map(([summary, rows]) => (
            <Fields key={summary} summary={summary} rows={rows} form={form} />
          ))}
        </>
      )}
      command={(texts) => saveCommand(texts, build(texts), saved !== undefined)}
      submit={(texts, header) =>
        api.PUT('/v1/webhooks/{id}', {
          params: { path: { id: texts['id']! }, header: { ...header, ...precondition(saved) } },
          body: build(texts),
        })
      }
      success="Webhook saved"
      {...(secrets.length === 0 && { result: ({ data }) => <NewSecret secret={data.secret} /> })}
      onDone={(_, { data }) => saved || navigate(['webhooks', data.id])}
    />
  )
}

/** Returns the command that saves a webhook, with a placeholder for each value that can be a credential. */
function saveCommand(texts: Texts, definition: NewWebhook, replace: boolean): string {
  const { url, headers, tls, secret } = definition
  const redacted = {
    ...definition,
    url: url
      .replace(/(?<=\/\/)[^/?]*(?=@)/, REDACTED)
      .replace(/^([^/?]*\/\/[^/?]*\/)[^?]+/, `$1${REDACTED}`)
      .replace(/\?.*/, (query) => query.replace(/([?&](?:[^&=]*=(?=[^&=]))?)[^&]+/g, `$1${REDACTED}`)),
    headers:
      headers &&
      Object.fromEntries(
        Object.entries(headers).map(([name, value]) => [name, PUBLIC_HEADER.test(name) ? value : REDACTED]),
      ),
    tls: tls && { ...tls, key: tls.key && REDACTED },
    secret: secret && REDACTED,
  }
  const flags = flagsOf(WEBHOOK_FIELDS, { ...texts, all_tenants: '' }, definition)
  const scope = {
    'all-tenants': definition.all_tenants === true,
    'no-all-tenants': definition.all_tenants === false,
  }
  const command = flags
    ? cliCommand('webhook set', [texts['id']!, redacted.url], { ...flags, ...scope, url: null, replace })
    : pipeJson(redacted, cliCommand('webhook set', [texts['id']!], { file: '/dev/stdin' }))
  return command.includes(REDACTED) ? `# Replace ${REDACTED} to set a new credential\n${command}` : command
}

function NewSecret({ secret }: { readonly secret: string | undefined }) {
  if (secret === undefined)
    return <Notice tone="good">The webhook is saved. Its requests are not signed.</Notice>
  return (
    <>
      <Notice tone="warning" title="Copy the signing secret now">
        It is shown only once. The receiver needs it to verify requests.
      </Notice>
      <Code label="signing secret" text={secret} />
    </>
  )
}

/** The button that replaces a webhook's signing secret and shows the new one. */
export function RotateSecret({ id }: { readonly id: string }) {
  return (
    <Action
      label="Rotate secret"
      permission={['alter', 'webhook', id]}
      initial={{ grace: '1d', secret: '' }}
      fields={({ bind }) => (
        <>
          <TextField
            label="Grace period"
            required
            hint="Requests carry both signatures for this time. Use 0s if the old secret has leaked."
            {...bind('grace')}
          />
          <TextField
            label="New secret"
            type="password"
            autocomplete="new-password"
            hint="Default: a generated secret."
            {...bind('secret')}
          />
        </>
      )}
      command={({ grace, secret }) =>
        cliCommand('webhook rotate', [id], { grace, secret: secret && REDACTED })
      }
      submit={({ grace, secret }, header) =>
        api.POST('/v1/webhooks/{id}/rotate', {
          params: { path: { id }, header },
          body: { grace_ms: parseDuration(grace), ...(secret && { secret }) },
        })
      }
      success="Secret rotated"
      result={({ data }) => <NewSecret secret={data.secret} />}
    />
  )
}

/** The button that sends a test event and shows the receiver's response. */
export function SendTest({ id }: { readonly id: string }) {
  return (
    <Action
      label="Send test"
      description="Sends one request now, without retries. Nothing is written to a topic."
      permission={['write', 'webhook', id]}
      initial={{ type: 'test', body: '' }}
      fields={({ bind }) => (
        <>
          <TextField label="Event type" required {...bind('type')} />
          <TextField label="Body" rows={4} hint="Default: a sample event." {...bind('body')} />
        </>
      )}
      command={({ type, body }) => cliCommand('webhook test', [id], { 'event-type': type, body })}
      submit={({ type, body }) =>
        api.POST('/v1/webhooks/{id}/test', {
          params: { path: { id } },
          body: { event_type: type, ...(body && { body }) },
        })
      }
      success="Test finished"
      result={({ data }) => <TestResult of={data} audience="operator" />}
    />
  )
}

/** The button that delivers records again: the failed ones, or all in a time range. */
export function Replay({ id, label = 'Replay' }: { readonly id: string; readonly label?: string }) {
  return (
    <Action
      label={label}
      description="Sends records again with their original message IDs, so that the receiver can detect duplicates."
      permission={['write', 'webhook', id]}
      initial={{ scope: 'failed', since: '', until: '' }}
      fields={({ bind, values: { scope } }) => (
        <>
          <SelectField
            label="Records"
            options={{ failed: 'Failed and dead-lettered records', all: 'All records since a time' }}
            {...bind('scope')}
          />
          <div class="field-row">
            <TimeField
              label="Since"
              required={scope === 'all'}
              hint={scope === 'failed' && 'Default: the oldest attempt.'}
              {...bind('since')}
            />
            <TimeField label="Until" hint="Default: now." {...bind('until')} />
          </div>
        </>
      )}
      command={({ scope, ...range }) =>
        cliCommand('webhook replay', [id], { failed: scope === 'failed', ...range })
      }
      submit={({ scope, since, until }, header) =>
        api.POST('/v1/webhooks/{id}/replay', {
          params: { path: { id }, header },
          body: {
            ...(scope === 'failed' && { status: scope }),
            ...(since && { since }),
            ...(until && { until }),
          },
        })
      }
      success="Replay requested"
      result={({ data: { offsets } }, { scope }) =>
        offsets === 0 ? (
          <Notice title="Nothing to replay">
            {scope === 'failed'
              ? 'No failed records remain in this time range. Records that were delivered, replayed or redriven since are not sent again.'
              : 'The topics have no records in this time range.'}
          </Notice>
        ) : (
          <Notice tone="good" title={`Up to ${formatCount(offsets, 'record')} queued`}>
            The webhook's filter still applies. Delivery waits while the webhook is stopped or its circuit
            breaker is open.
          </Notice>
        )
      }
    />
  )
}

/** The button that delivers one message again. */
export function Resend({ id, message }: { readonly id: string; readonly message: string }) {
  return (
    <Action
      label="Resend"
      description={`Sends the record again with the message ID ${message}.`}
      permission={['write', 'webhook', id]}
      command={() => cliCommand('webhook replay', [id], { message })}
      submit={async (_, header) => {
        const { data } = await api.POST('/v1/webhooks/{id}/replay', {
          params: { path: { id }, header },
          body: { messages: [message] },
        })
        if (data.offsets === 0)
          throw new Error('No longer stored: the record was deleted, so it cannot be sent again.')
      }}
      success="Record queued"
    />
  )
}
