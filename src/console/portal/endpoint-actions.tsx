import type { WebhookTestResult } from '../../../sdk/javascript/src/generated/paths.ts'
import type { IdempotencyHeader } from '../lib/bulk.ts'
import { formatCount } from '../lib/format.ts'
import { NAME_LIST } from '../lib/name-list.ts'
import { navigate } from '../lib/router.ts'
import { Action, type Form } from '../ui/action.tsx'
import { CheckField, SelectField, TextField, TimeField } from '../ui/fields.tsx'
import { Notice } from '../ui/status.tsx'
import { Code } from '../ui/values.tsx'
import { TestResult } from '../webhooks/test-result.tsx'
import { call, type Endpoint, type Link, slotOf } from './portal-api.ts'

const GRACE_PERIODS = { '86400000': 'In 24 hours', '3600000': 'In 1 hour', '0': 'Now (it has leaked)' }

interface EndpointValues {
  readonly url: string
  readonly removesCredentials: boolean
  readonly description: string
  readonly scope: 'all' | 'some'
  /** The chosen event types, if the application lists its types. */
  readonly checked: readonly string[]
  /** The text of the event types otherwise. */
  readonly typed: string
}

interface SaveProps {
  readonly link: Link
  readonly saved?: Endpoint
  /** Whether the tenant has as many endpoints as it may have. */
  readonly isFull?: boolean
}

/** The button that adds an endpoint, or edits `saved`. */
export function SaveEndpoint({ link, saved, isFull }: SaveProps) {
  const { url = '', description = '', event_types: types = [] } = saved ?? {}
  const choices = link.event_types.length === 0 ? null : [...new Set([...link.event_types, ...types])]
  const losesCredentials = (typedUrl: string) =>
    saved?.has_credentials === true && originOf(typedUrl) !== originOf(saved.url)
  async function submit(
    { url, removesCredentials, description, scope, checked, typed }: EndpointValues,
    attempt: IdempotencyHeader,
  ) {
    if (losesCredentials(url) && !removesCredentials)
      throw new Error('Confirm the removal of the custom headers, or keep the scheme, host and port.')
    const chosen = choices || typed === NAME_LIST.format(types) ? checked : NAME_LIST.parse(typed)
    if (scope === 'some' && chosen.length === 0) throw new Error('Choose at least one event type.')
    const body = {
      url: url.trim(),
      description,
      event_types: scope === 'all' ? [] : chosen,
      remove_credentials: removesCredentials,
    }
    const header = { ...(await slotOf(attempt)), 'If-Match': saved?.version }
    return call<Endpoint>(saved ? 'PUT' : 'POST', saved ? ['endpoints', saved.id] : ['endpoints'], {
      body,
      header,
    })
  }
  return (
    <Action<EndpointValues, { data: Endpoint }>
      {...(saved
        ? { label: 'Edit', title: 'Edit endpoint', submitLabel: 'Save' }
        : { label: 'Add endpoint', variant: 'primary' })}
      permission={null}
      disabledReason={isFull ? `You can have at most ${formatCount(link.endpoints_max, 'endpoint')}.` : null}
      initial={{
        url,
        removesCredentials: false,
        description,
        scope: types.length === 0 ? 'all' : 'some',
        checked: types,
        typed: NAME_LIST.format(types),
      }}
      fields={(form) => (
        <>
          <TextField label="URL" required placeholder="https://example.com/webhooks" {...form.bind('url')} />
          {losesCredentials(form.values.url) && (
            <>
              <Notice tone="warning" title="Custom headers will be removed">
                This endpoint has custom headers or TLS settings, such as an Authorization header. They are
                not sent to another scheme, host or port. Only your provider can set them again.
              </Notice>
              <CheckField
                label="Remove the custom headers and TLS settings"
                {...form.bind('removesCredentials')}
              />
            </>
          )}
          <TextField label="Description" placeholder="Optional" {...form.bind('description')} />
          <SelectField
            label="Events"
            options={{ all: 'All events', some: 'Only some event types' }}
            {...form.bind('scope')}
          />
          {form.values.scope === 'some' && <EventTypes form={form} choices={choices} />}
        </>
      )}
      submit={submit}
      success="Endpoint saved"
      onDone={(_, { data }) => saved || navigate(['endpoints', data.id])}
    />
  )
}

function originOf(url: string): string | null {
  try {
    return new URL(url).origin
  } catch {
    return null
  }
}

function EventTypes({
  form,
  choices,
}: {
  readonly form: Form<EndpointValues>
  readonly choices: string[] | null
}) {
  const { checked } = form.values
  if (choices === null)
    return (
      <TextField
        label="Event types"
        hint="Separate types with commas or spaces, and put a type that has spaces in quotes. A final * matches any ending, as in invoice.*"
        {...form.bind('typed')}
      />
    )
  return (
    <fieldset class="event-types" aria-label="Event types">
      {choices.map((type) => (
        <CheckField
          key={type}
          label={type}
          value={checked.includes(type)}
          onChange={(isOn) =>
            form.set({ checked: isOn ? [...checked, type] : checked.filter((each) => each !== type) })
          }
        />
      ))}
    </fieldset>
  )
}

/** The button that pauses an active endpoint, or resumes a paused or disabled one. */
export function PauseOrResume({ endpoint: { id, reason } }: { readonly endpoint: Endpoint }) {
  const verb = reason === null || reason === 'unavailable' ? 'pause' : 'resume'
  return (
    <Action
      {...(verb === 'pause'
        ? { label: 'Pause', description: 'New events wait until you resume the endpoint.' }
        : { label: 'Resume', description: 'Delivery continues with the events that are waiting.' })}
      permission={null}
      submit={() => call('POST', ['endpoints', id, verb])}
      success={`Endpoint ${verb}d`}
    />
  )
}

/** The button that deletes an endpoint and returns to the list. */
export function DeleteEndpoint({ endpoint: { id, url, version } }: { readonly endpoint: Endpoint }) {
  return (
    <Action
      label="Delete"
      title="Delete endpoint"
      description={`No more events are sent to ${url}, including those that wait for a retry. You cannot undo this.`}
      variant="danger"
      permission={null}
      submit={() => call('DELETE', ['endpoints', id], { header: { 'If-Match': version } })}
      success="Endpoint deleted"
      onDone={() => navigate([])}
    />
  )
}

/** The button that replaces an endpoint's signing secret and shows the new one. */
export function RotateSecret({ id }: { readonly id: string }) {
  return (
    <Action
      label="Rotate"
      title="Rotate the signing secret"
      description="Until the old secret expires, requests are signed with both secrets, so you have time to update your server."
      permission={null}
      initial={{ grace: '86400000' }}
      fields={({ bind }) => (
        <SelectField<string> label="The old secret expires" options={GRACE_PERIODS} {...bind('grace')} />
      )}
      submit={async ({ grace }, header) =>
        call<{ secret: string }>('POST', ['endpoints', id, 'rotate'], {
          body: { grace_ms: Number(grace) },
          header: await slotOf(header),
        })
      }
      success="Secret rotated"
      result={({ data }) => (
        <>
          <p>Update your server with the new secret:</p>
          <Code label="new signing secret" text={data.secret} />
        </>
      )}
    />
  )
}

/** The button that sends a test event and shows the receiver's response. */
export function SendTest({ endpoint, link }: { readonly endpoint: Endpoint; readonly link: Link }) {
  const types = [...new Set([...endpoint.event_types, ...link.event_types])].filter(
    (type) => !type.endsWith('*'),
  )
  return (
    <Action
      label="Send test"
      description="Sends one signed request with sample data now, without retries."
      permission={null}
      initial={{ type: types[0] ?? 'test' }}
      fields={({ bind }) =>
        link.event_types.length > 0 && types.length > 0 ? (
          <SelectField label="Event type" options={types} {...bind('type')} />
        ) : (
          <TextField label="Event type" required {...bind('type')} />
        )
      }
      submit={({ type }) =>
        call<WebhookTestResult>('POST', ['endpoints', endpoint.id, 'test'], { body: { event_type: type } })
      }
      success="Test finished"
      result={({ data }) => <TestResult of={data} audience="customer" />}
    />
  )
}

/** The button that sends an endpoint's failed messages again. */
export function ReplayFailures({ id }: { readonly id: string }) {
  return (
    <Action
      label="Replay failures"
      description="Resends the messages whose last attempt failed. They keep their message IDs."
      permission={null}
      initial={{ since: '' }}
      fields={({ bind }) => (
        <TimeField label="Since" hint="Leave this empty to replay all failures." {...bind('since')} />
      )}
      submit={({ since }, header) => replay(id, { status: 'failed', ...(since && { since }) }, header)}
      success="Replay requested"
      result={(count) =>
        count === 0 ? (
          <Notice title="Nothing to replay">
            No failed messages remain in this time range, or they are already queued.
          </Notice>
        ) : (
          <Notice tone="good" title={`${formatCount(count, 'message')} queued`}>
            Delivery waits while the endpoint is paused or disabled, and can be slow after many failures.
          </Notice>
        )
      }
    />
  )
}

/** The button that sends one message again. */
export function Resend({ id, message }: { readonly id: string; readonly message: string }) {
  return (
    <Action
      label="Resend"
      description={`Sends the event again with the message ID ${message}.`}
      permission={null}
      submit={async (_, header) => {
        if ((await replay(id, { messages: [message] }, header)) === 0)
          throw new Error('No longer stored: the event was deleted, so it cannot be sent again.')
      }}
      success="Message queued"
    />
  )
}

async function replay(id: string, body: object, attempt: IdempotencyHeader): Promise<number> {
  const header = await slotOf(attempt)
  return (await call<{ offsets: number }>('POST', ['endpoints', id, 'replay'], { body, header })).data.offsets
}
