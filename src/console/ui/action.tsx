import type { ComponentChildren, RenderableProps } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { errorMessage } from '../lib/api.ts'
import { createSendEach, type IdempotencyHeader, type SendEach } from '../lib/bulk.ts'
import { revealControls } from '../lib/format.ts'
import { type Permissions, useDenial } from '../lib/permissions.ts'
import { identity } from '../lib/session.ts'
import { refreshQueries } from '../lib/use-query.ts'
import { type Binding, TextField } from './fields.tsx'
import { reportFormError } from './form-error.ts'
import { closeDialog, openDialog, showToast } from './overlays.tsx'
import { Notice } from './status.tsx'
import { Code } from './values.tsx'

/** The state of the form in an `Action` dialog. Spread `bind(name)` into a field. */
export interface Form<Values> {
  readonly values: Values
  readonly set: (changes: Partial<Values>) => void
  readonly bind: <Name extends keyof Values>(name: Name) => Binding<Values[Name]>
}

interface ActionProps<Values, Result> {
  /** The text of the button that opens the dialog, and of its submit button. */
  readonly label: string
  /** Replaces `label` on the submit button. */
  readonly submitLabel?: string
  /** The heading of the dialog. Default: `label`. */
  readonly title?: string
  /** Explains the effect of the change. */
  readonly description?: ComponentChildren
  readonly variant?: 'primary' | 'danger'
  readonly isWide?: boolean
  /** The permissions without which the button is disabled. Null if every user may make the change. */
  readonly permission: Permissions
  /** Disables the button for a reason other than permissions. */
  readonly disabledReason?: string | null | undefined
  /** Text that the user must type to confirm, such as the name of the resource to delete. */
  readonly confirmText?: string
  readonly initial?: Values
  /** Disables the submit button while it returns false, for example until a preview has loaded. */
  readonly isReady?: (values: Values) => boolean
  /** Renders the fields. It runs as a component, so it can use hooks to load a preview. */
  readonly fields?: (form: Form<Values>) => ComponentChildren
  /** Returns the equivalent command line. It may throw while the values are invalid. Only the portal omits it. */
  readonly command?: (values: Values) => string
  /**
   * Sends the request when the user submits the dialog, which shows any error. Send `header`, the
   * Idempotency-Key, if the route accepts it. Otherwise a repeated request must be harmless: see `once`.
   */
  readonly submit: (values: Values, header: IdempotencyHeader, sendEach: SendEach) => Promise<Result>
  /** The confirmation, such as "Topic created". */
  readonly success: string
  /** Replaces the form after the change, for example to show a new secret. If that is undefined, the dialog closes. */
  readonly result?: (result: Result, values: Values) => ComponentChildren
  /** Runs when the dialog closes after the change, for example to navigate. */
  readonly onDone?: (values: Values, result: Result) => void
}

/**
 * A button that opens a dialog for one change, and reloads the page's data afterwards. The dialog keeps the
 * props that it was opened with, so an `If-Match` version in `submit` is the one that the user saw.
 */
export function Action<Values extends object, Result>(props: ActionProps<Values, Result>) {
  const { label, title = label, variant, isWide } = props
  const reason = useDenial(props.permission) ?? props.disabledReason ?? undefined
  const open = () => openDialog({ title, isWide, content: <ActionForm {...props} /> })
  // Unlike `disabled`, `aria-disabled` lets keyboard and touch users reach the reason.
  return (
    <button
      type="button"
      class={variant}
      aria-disabled={reason !== undefined}
      title={reason}
      onClick={reason === undefined ? open : () => showToast(reason)}
    >
      {label}
    </button>
  )
}

function ActionForm<Values extends object, Result>(props: ActionProps<Values, Result>) {
  const { fields: Fields, confirmText, command } = props
  const [values, setValues] = useState(props.initial ?? ({} as Values))
  const [typed, setTyped] = useState('')
  const [state, setState] = useState<{ isPending?: true; error?: string }>({})
  const form = useRef<HTMLFormElement>(null)
  // A retry with the same values must not apply the change twice, even if they were edited in between.
  const senders = useRef(new Map<string, readonly [whole: SendEach, each: SendEach]>())
  // Unlike the state, this changes before the next render.
  const isSending = useRef(false)
  const set = (changes: object) => {
    setValues((last) => ({ ...last, ...changes }))
    setState(({ error: _, ...rest }) => rest)
  }
  const bind: Form<Values>['bind'] = (name) => ({
    field: String(name),
    value: values[name],
    onChange: (value) => set({ [name]: value }),
  })
  const isConfirmed = confirmText === undefined || revealControls(typed) === revealControls(confirmText)

  function finish(result: Result): void {
    closeDialog()
    props.onDone?.(values, result)
  }

  async function submit(event: Event): Promise<void> {
    event.preventDefault()
    if (isSending.current) return
    isSending.current = true
    const id = JSON.stringify(values, (_, value) =>
      value instanceof File ? [value.name, value.size, value.lastModified] : value,
    )
    if (!senders.current.has(id)) senders.current.set(id, [createSendEach(), createSendEach()])
    const [sendWhole, sendEach] = senders.current.get(id)!
    setState({ isPending: true })
    const { user } = identity.value
    try {
      const result = (await sendWhole([values], (_, header) => props.submit(values, header, sendEach)))[0]!
      if (identity.value.user !== user) return
      showToast(props.success)
      const outcome = props.result?.(result, values)
      if (outcome !== undefined) {
        // The result can be a secret that is returned only once, so it opens even if the user has closed the form.
        const content = <Outcome onDone={() => finish(result)}>{outcome}</Outcome>
        openDialog({ title: props.title ?? props.label, isWide: props.isWide, content })
      } else if (form.current?.isConnected) finish(result)
    } catch (error) {
      if (form.current?.isConnected) setState({ error: reportFormError(error, form.current) })
      else showToast(errorMessage(error))
      isSending.current = false
    }
    refreshQueries()
  }

  return (
    <form ref={form} class="stack" onSubmit={submit}>
      {props.description && <div class="muted">{props.description}</div>}
      {Fields && <Fields values={values} set={set} bind={bind} />}
      {confirmText !== undefined && (
        <TextField label={`Type ${confirmText} to confirm`} value={typed} onChange={setTyped} />
      )}
      {command && <CommandPreview build={() => command(values)} />}
      <div class="dialog-footer">
        {state.error !== undefined && <Notice tone="bad">{state.error}</Notice>}
        <button type="button" onClick={closeDialog}>
          Cancel
        </button>
        <button
          type="submit"
          class={props.variant ?? 'primary'}
          disabled={!isConfirmed || props.isReady?.(values) === false}
          aria-busy={state.isPending}
        >
          {props.submitLabel ?? props.label}
        </button>
      </div>
    </form>
  )
}

function Outcome({ onDone, children }: RenderableProps<{ readonly onDone: () => void }>) {
  return (
    <>
      {children}
      <div class="dialog-footer">
        <button autofocus type="button" class="primary" onClick={onDone}>
          Done
        </button>
      </div>
    </>
  )
}

function CommandPreview({ build }: { readonly build: () => string }) {
  let text: string
  try {
    text = build()
  } catch {
    text = '# Complete the form to see the command'
  }
  return (
    <figure aria-label="CLI command">
      <figcaption class="muted small">The same change with the CLI</figcaption>
      <Code label="command" text={text} />
    </figure>
  )
}
