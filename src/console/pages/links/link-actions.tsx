import type { Link, LinkPromotion } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { navigate } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'

const ALTER = ['alter', 'cluster'] as const

/** The buttons that pause, resume, promote, fail over and remove a link. */
export function LinkActions({ link }: { readonly link: Link }) {
  const { name, state, topic_count: topicCount } = link
  const params = { path: { name } }
  const action = state === 'paused' ? 'resume' : 'pause'
  const label = state === 'paused' ? 'Resume' : 'Pause'
  return (
    <>
      {state !== 'promoted' && (
        <>
          <Action
            label={label}
            title={`${label} ${name}`}
            description={
              state === 'paused'
                ? 'Continues to copy where the link was paused.'
                : "Stops all copying. The mirror topics stay read-only, and the source's retention continues."
            }
            permission={ALTER}
            command={() => cliCommand(`link ${action}`, [name])}
            submit={() => api.POST(`/v1/links/{name}/${action}`, { params })}
            success={`Link ${action}d`}
          />
          {state === 'stopped' && <RepairActions name={name} />}
          <SwitchActions link={link} />
        </>
      )}
      {link.copy_acls && (state === 'promoted' || state === 'promoting') && (
        <Action
          label="Grant writes"
          title={`Grant the write rules of ${name}`}
          description="Lets the source's producers write here. Until then, the list of ACLs has these rules with a principal that starts with Pending:. Deny rules still apply."
          permission={ALTER}
          command={() => `${cliCommand('link promote', [name])} --grant-writes`}
          submit={() => api.POST('/v1/links/{name}/promote', { params, body: { grant_writes: true } })}
          success="Write rules granted"
        />
      )}
      <Action
        label="Remove"
        title={`Remove ${name}`}
        variant="danger"
        description="Deletes the link and its credentials. Promoted topics, offsets and ACLs stay."
        permission={ALTER}
        disabledReason={topicCount > 0 ? 'Promote, fail over or delete the mirror topics first.' : null}
        confirmText={name}
        command={() => cliCommand('link delete', [name])}
        submit={() => api.DELETE('/v1/links/{name}', { params })}
        success="Link removed"
        onDone={() => navigate(['links'])}
      />
    </>
  )
}

const REPAIRS = [
  [
    'copy_again',
    'Copy again',
    'Discards the records of the stopped partitions, and copies them from the source. Webhooks and groups keep their offsets, so reset them if the source has replaced records.',
  ],
  [
    'accept_gap',
    'Accept gap',
    'Continues without the records that the source has deleted. The mirror then differs from its source.',
  ],
] as const

function RepairActions({ name }: { readonly name: string }) {
  return (
    <>
      {REPAIRS.map(([action, label, description]) => (
        <Action
          key={action}
          label={label}
          title={`Repair ${name}`}
          variant="danger"
          description={`${description} This cannot be undone.`}
          permission={ALTER}
          confirmText={name}
          command={() => `${cliCommand('link repair', [name])} --${action.replace('_', '-')}`}
          submit={async () => {
            const { data } = await api.POST('/v1/links/{name}/repair', {
              params: { path: { name } },
              body: { action },
            })
            if (data.partitions.length === 0) throw new Error('No partition can be repaired in this way.')
          }}
          success="Repair started"
        />
      ))}
    </>
  )
}

function SwitchActions({ link: { name, lag_seconds: lag, copy_acls } }: { readonly link: Link }) {
  const request = { params: { path: { name } }, body: {} }
  const next = copy_acls ? ' Producers need Grant writes afterwards.' : ''
  const lastLag = lag === null ? 'The loss is unknown.' : `A failover now loses up to ${Math.ceil(lag)} s.`
  return (
    <>
      <Action
        label="Promote"
        title={`Promote ${name}`}
        description={`Stop the producers and consumers of the source first. If the mirror topics are complete, they become writable, and nothing is lost. This cannot be undone.${next}`}
        permission={ALTER}
        confirmText={name}
        command={() => cliCommand('link promote', [name])}
        submit={() => api.POST('/v1/links/{name}/promote', request).then(requireComplete)}
        success="Link promoted"
      />
      <Action
        label="Fail over"
        title={`Fail over ${name}`}
        variant="danger"
        description={`Makes the mirror topics writable now, without the source. Records that were not mirrored are lost, and open transactions are aborted. ${lastLag} This cannot be undone.${next}`}
        permission={ALTER}
        confirmText={name}
        command={() => cliCommand('link failover', [name])}
        submit={() => api.POST('/v1/links/{name}/failover', request).then(requireComplete)}
        success="Link failed over"
      />
    </>
  )
}

/** Keeps the dialog open for another attempt if the topics are not writable yet. */
function requireComplete({ data }: { readonly data: LinkPromotion }): void {
  if (data.is_complete) return
  const errors = data.problems.filter(({ severity }) => severity === 'error').slice(0, 5)
  const reasons = errors.map(({ name, message }) => `${name}: ${message}`).join('; ')
  throw new Error(`The topics are not writable yet. Try again when this is resolved: ${reasons}`)
}
