import { signal } from '@preact/signals'
import { X } from 'lucide'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { Icon } from './icon.tsx'

const TOAST_MS = 5_000

interface DialogProps {
  readonly title: string
  readonly content: ComponentChildren
  readonly isWide?: boolean | undefined
}

const dialog = signal<(DialogProps & { readonly id: number }) | null>(null)
const toast = signal('')
let dialogCount = 0
let toastTimer: number | undefined

/** Opens a modal dialog in place of any other. It stays open if a refresh removes the button that opened it. */
export function openDialog(props: DialogProps): void {
  dialog.value = { ...props, id: ++dialogCount }
}

export function closeDialog(): void {
  dialog.value = null
}
addEventListener('hashchange', closeDialog)

/** Shows a confirmation for a few seconds. */
export function showToast(message: string): void {
  toast.value = message
  clearTimeout(toastTimer)
  toastTimer = setTimeout(() => {
    toast.value = ''
  }, TOAST_MS)
}

/** Renders the current dialog and toast. The shell includes it once. */
export function Overlays() {
  return (
    <>
      {dialog.value && <Dialog key={dialog.value.id} {...dialog.value} />}
      <div role="status" aria-label="Notifications">
        {toast.value && <p class="toast">{toast.value}</p>}
      </div>
    </>
  )
}

function Dialog({ title, content, isWide, id }: DialogProps & { readonly id: number }) {
  const ref = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const element = ref.current!
    element.showModal()
    element.querySelector<HTMLElement>(':is(input, select, textarea):enabled')?.focus()
    // Closing returns the focus to the element that opened the dialog.
    return () => element.close()
  }, [])
  return (
    <dialog
      ref={ref}
      class={isWide ? 'wide' : ''}
      aria-label={title}
      onClose={() => dialog.value?.id === id && closeDialog()}
    >
      <div class="heading">
        <h2>{title}</h2>
        <button type="button" class="quiet" aria-label="Close" onClick={closeDialog}>
          <Icon of={X} />
        </button>
      </div>
      <div class="stack">{content}</div>
    </dialog>
  )
}
