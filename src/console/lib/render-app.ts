import '../styles/tokens.css'
import '../styles/shell.css'
import '../styles/components.css'
import { type ComponentChild, options, render } from 'preact'
import { revealControls } from './format.ts'

/** Renders the console or the portal into the page, with their common styles. */
export function renderApp(app: ComponentChild): void {
  // Every text node passes through this hook, so no page can be spoofed with invisible characters.
  const nextHook = options.vnode
  options.vnode = (node) => {
    if (typeof node.props === 'string') Object.assign(node, { props: revealControls(node.props) })
    nextHook?.(node)
  }
  render(app, document.body)
}
