import { CircleAlert, CircleCheck, Info, TriangleAlert } from 'lucide'
import type { ComponentChildren, RenderableProps } from 'preact'
import { errorMessage, hasStatus, isOffline } from '../lib/api.ts'
import { type Query, refreshQueries } from '../lib/use-query.ts'
import { Icon } from './icon.tsx'

const ICONS = { neutral: Info, info: Info, good: CircleCheck, warning: TriangleAlert, bad: CircleAlert }

/** The meaning that the colour of a badge, notice or chart line conveys. */
export type Tone = keyof typeof ICONS

interface StatusProps {
  readonly tone?: Tone | undefined
  readonly children?: ComponentChildren
}

/** A short coloured label for a state. */
export function Badge({ tone = 'neutral', children }: StatusProps) {
  return (
    <span class="badge" data-tone={tone}>
      {children}
    </span>
  )
}

/** A highlighted message, with optional buttons for the next step. Screen readers announce the tone `bad`. */
export function Notice({
  tone = 'info',
  title,
  actions,
  children,
}: StatusProps & { readonly title?: string; readonly actions?: ComponentChildren }) {
  return (
    <div class="notice" data-tone={tone} role={tone === 'bad' ? 'alert' : undefined}>
      <Icon of={ICONS[tone]} />
      <div>
        {title && <strong>{title}</strong>}
        {children}
      </div>
      {actions && <div class="row">{actions}</div>}
    </div>
  )
}

/** Replaces a list that has no entries. The children explain how to add the first one. */
export function Empty({ title, children }: RenderableProps<{ readonly title: string }>) {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children}
    </div>
  )
}

/** A horizontal bar that is filled to `fraction`, from 0 to 1. */
export function Bar({
  label,
  fraction,
  tone = 'info',
}: {
  readonly label: string
  readonly fraction: number
  readonly tone?: Tone
}) {
  return <progress aria-label={label} data-tone={tone} value={Number.isFinite(fraction) ? fraction : 0} />
}

/** Renders the data of a query, or its loading or error state. */
export function Loaded<Data>({
  query: { data, error },
  children,
}: {
  readonly query: Query<Data>
  readonly children: (data: Data) => ComponentChildren
}) {
  if (data === undefined && error === undefined)
    return (
      <div class="skeleton" role="status" aria-label="Loading" aria-busy="true">
        <i />
        <i />
        <i />
      </div>
    )
  // The shell reports an unreachable broker once for the whole page.
  const isErrorShown = error !== undefined && (data === undefined || !isOffline.value)
  return (
    <>
      {isErrorShown && (
        <Notice
          tone={hasStatus(error, 403) ? 'neutral' : 'bad'}
          actions={
            <button type="button" onClick={refreshQueries}>
              Retry
            </button>
          }
        >
          {errorMessage(error)}
        </Notice>
      )}
      {data !== undefined && children(data)}
    </>
  )
}

/** Renders only the error state of a query whose data is optional for the page. */
export function QueryError({ of }: { readonly of: Query<unknown> }) {
  return <Loaded query={{ data: null, error: of.error }}>{() => null}</Loaded>
}
