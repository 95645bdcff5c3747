import { stringifyJson } from '../../../base/exact-json.ts'
import { api } from '../../lib/api.ts'
import { cliCommand, shellQuote } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { navigate, route } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'

const VERBS = { pause: 'Pause', resume: 'Resume', delete: 'Delete' }
const EFFECTS = {
  webhook: {
    pause: 'Records wait in their topics until you resume delivery.',
    resume: 'Delivery continues with the records that are waiting.',
    delete: 'Waiting records are not delivered. They stay in their topics.',
  },
  schedule: {
    pause: 'Runs that are due during the pause are skipped.',
    resume: 'Runs start again at the next scheduled time. Use a backfill for skipped runs.',
    delete: 'Unfinished runs are cancelled.',
  },
}

/** Returns a shell pipeline that passes a definition to `command` as standard input. */
export function pipeJson(definition: object, command: string): string {
  return `printf %s ${shellQuote(stringifyJson(definition))} | ${command}`
}

interface ChangeProps {
  readonly type: keyof typeof EFFECTS
  readonly verb: keyof typeof VERBS
  readonly of: readonly { readonly id: string }[]
  /**
   * The ETag that the webhook or schedule must still have to be deleted. Applies only when deleting a single
   * one.
   */
  readonly version?: string
}

/** The button that pauses, resumes or deletes webhooks or schedules, in the given order. */
export function Change({ type, verb, of, version }: ChangeProps) {
  const ids = of.map(({ id }) => id)
  const subject = ids.length === 1 ? ids[0]! : formatCount(ids.length, type)
  return (
    <Action
      label={VERBS[verb]}
      title={`${VERBS[verb]} ${subject}`}
      description={EFFECTS[type][verb]}
      {...(verb === 'delete' && { variant: 'danger', confirmText: confirmationOf(ids, type) })}
      permission={ids.map((id) => [verb === 'delete' ? 'delete' : 'alter', type, id] as const)}
      command={() => cliCommand(`${type} ${verb}`, ids)}
      submit={(_, _header, sendEach) =>
        sendEach(ids, async (id, header) => {
          const params = { path: { id }, header: { ...header, ...(version && { 'If-Match': version }) } }
          if (verb === 'delete') await api.DELETE(`/v1/${type}s/{id}`, { params })
          else await api.POST(`/v1/${type}s/{id}/${verb}`, { params })
        })
      }
      success={`${VERBS[verb]}d ${subject}`}
      onDone={() => verb === 'delete' && route.value.segments.length > 1 && navigate([`${type}s`])}
    />
  )
}

/** The buttons that pause, resume and delete the selected rows of a list. */
export function BulkChanges(props: Omit<ChangeProps, 'verb'>) {
  return (
    <>
      <Change {...props} verb="pause" />
      <Change {...props} verb="resume" />
      <Change {...props} verb="delete" />
    </>
  )
}
