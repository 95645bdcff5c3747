import type { ComponentChildren, RenderableProps } from 'preact'
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks'
import { revealControls } from '../lib/format.ts'
import { href, parameter, route } from '../lib/router.ts'
import type { Tone } from './status.tsx'

/** The name of the application, from the HTML page. */
let application: string | undefined

interface CardProps {
  readonly title: string
  readonly description?: ComponentChildren
  readonly actions?: ComponentChildren
  readonly children: ComponentChildren
}

interface PageProps extends CardProps {
  /** The breadcrumbs before the title. */
  readonly parents?: readonly (readonly [label: string, url: string])[]
  /** Badges next to the title. */
  readonly status?: ComponentChildren
}

/** The main area. As after a full page load, keyboard users continue at the top of each new page. */
export function Main({ children }: RenderableProps<object>) {
  const main = useRef<HTMLElement>(null)
  useLayoutEffect(() => {
    // An embedded portal must not take the focus from the page around it.
    if (top === self || document.hasFocus()) main.current?.focus({ preventScroll: true })
    scrollTo(0, 0)
  }, [href(route.value.segments)])
  return (
    <main ref={main} class="stack" tabIndex={-1}>
      {children}
    </main>
  )
}

/** The heading and content of a page. Also sets the title of the browser tab. */
export function Page({ title, description, actions, parents, status, children }: PageProps) {
  useEffect(() => {
    application ??= document.title
    document.title = `${revealControls(title)} · ${application}`
  }, [title])
  return (
    <>
      <header class="heading">
        <div>
          {parents && (
            <nav class="breadcrumbs" aria-label="Breadcrumbs">
              {parents.map(([label, url]) => (
                <a key={url} href={url}>
                  {label}
                </a>
              ))}
            </nav>
          )}
          <div class="row">
            <h1>{title}</h1>
            {status}
          </div>
          {description && <p class="muted">{description}</p>}
        </div>
        <div class="row">{actions}</div>
      </header>
      {children}
    </>
  )
}

/** A titled panel. A table that is its direct child extends to its edges. */
export function Card({ title, description, actions, children }: CardProps) {
  return (
    <section class="card" aria-label={title}>
      <header class="heading">
        <div>
          <h2>{title}</h2>
          {description && <p class="muted small">{description}</p>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </header>
      {children}
    </section>
  )
}

/** Shows one of several views, keyed by label. The query parameter `tab` holds the label in kebab case. */
export function Tabs({ tabs }: { readonly tabs: Readonly<Record<string, ComponentChildren>> }) {
  const labels = Object.keys(tabs)
  const idOf = (label: string) => label.toLowerCase().replaceAll(' ', '-')
  const current = labels.find((label) => idOf(label) === parameter('tab')) ?? labels[0]!
  return (
    <>
      <nav class="tabs" aria-label="Views">
        {labels.map((label) => (
          <a
            key={label}
            href={href(route.value.segments, { tab: idOf(label) })}
            aria-current={label === current}
          >
            {label}
          </a>
        ))}
      </nav>
      <div class="stack" key={current}>
        {tabs[current]}
      </div>
    </>
  )
}

/** Content that is hidden until the user opens its `summary`. */
export function Collapsible({ summary, children }: RenderableProps<{ readonly summary: string }>) {
  return (
    <details>
      <summary>{summary}</summary>
      <div class="stack">{children}</div>
    </details>
  )
}

/** A row of `Stat` figures. */
export function Stats({ children }: { readonly children: ComponentChildren }) {
  return <dl class="stats">{children}</dl>
}

interface StatProps {
  readonly label: string
  readonly value: ComponentChildren
  readonly note?: ComponentChildren
  readonly tone?: Tone | undefined
}

/** One key figure inside `Stats`. Shows a dash if the value is unknown. */
export function Stat({ label, value, note, tone }: StatProps) {
  return (
    <div>
      <dt>{label}</dt>
      <dd class="figure" data-tone={tone}>
        {value ?? '–'}
      </dd>
      {note && <dd class="muted small">{note}</dd>}
    </div>
  )
}

/** A list of labelled values. Omits those that are null, undefined, false or empty. */
export function Properties({ of }: { readonly of: Readonly<Record<string, ComponentChildren>> }) {
  return (
    <dl class="properties">
      {Object.entries(of)
        .filter(([, value]) => value || value === 0)
        .map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  )
}
