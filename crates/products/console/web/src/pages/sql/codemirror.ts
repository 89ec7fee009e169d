// CodeMirror is larger than all pages together, so it loads on its own.
import { autocompletion, completeFromList } from "@codemirror/autocomplete";
import { history, historyKeymap, standardKeymap } from "@codemirror/commands";
import { StandardSQL, sql } from "@codemirror/lang-sql";
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { Compartment } from "@codemirror/state";
import { Decoration, EditorView, highlightSpecialChars, keymap, lineNumbers, placeholder } from "@codemirror/view";
import { tags } from "@lezer/highlight";

export interface Content {
  text: string;
  /** Offered as completions. */
  names: string[];
  mistake?: { from: number; to: number };
}

const colours = HighlightStyle.define([
  { tag: [tags.keyword, tags.typeName], color: "var(--accent)" },
  { tag: tags.string, color: "var(--str)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--num)" },
  { tag: tags.comment, color: "var(--ink-3)", fontStyle: "italic" },
]);

const theme = EditorView.theme({
  "&": { height: "100%" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { font: "var(--t-code)/20px var(--mono)" },
  ".cm-content": { padding: "8px 0", caretColor: "var(--ink)" },
  ".cm-gutters": { padding: "0 8px", border: "none", background: "none", color: "var(--ink-3)" },
  ".cm-placeholder": { color: "var(--ink-3)" },
  ".cm-specialChar": { color: "var(--bad)" },
  ".cm-tooltip": { border: "none", background: "var(--bg-raise)", boxShadow: "var(--float)" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { background: "var(--bg-sel)", color: "var(--ink)" },
  mark: { background: "var(--bad-bg)", color: "inherit", boxShadow: "0 2px var(--bad)" },
});

function hints({ names, mistake }: Content) {
  const marks =
    mistake && mistake.from < mistake.to ? [Decoration.mark({ tagName: "mark" }).range(mistake.from, mistake.to)] : [];
  return [
    EditorView.decorations.of(Decoration.set(marks)),
    StandardSQL.language.data.of({ autocomplete: completeFromList(names) }),
  ];
}

/** In a shadow root, CodeMirror adopts its style sheets. Elsewhere it adds inline styles, which the CSP forbids. */
export function mount(host: HTMLElement, onChange: (text: string) => void) {
  const root = host.attachShadow({ mode: "open" });
  const hinted = new Compartment();
  const view = new EditorView({
    root,
    parent: root,
    extensions: [
      lineNumbers(),
      history(),
      highlightSpecialChars(),
      placeholder("SELECT * FROM …"),
      sql({ upperCaseKeywords: true }),
      // Enter starts a new line, unless an arrow key has chosen a completion.
      autocompletion({ icons: false, selectOnOpen: false }),
      syntaxHighlighting(colours),
      theme,
      hinted.of([]),
      keymap.of([...standardKeymap, ...historyKeymap]),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ "aria-label": "SQL", tabindex: "0" }),
      EditorView.updateListener.of(({ docChanged, state }) => docChanged && onChange(state.doc.toString())),
    ],
  });
  return {
    focus: () => view.focus(),
    destroy: () => view.destroy(),
    setText(text: string) {
      if (text !== view.state.doc.toString())
        view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });
    },
    setHints(content: Content) {
      view.dispatch({ effects: hinted.reconfigure(hints(content)) });
      if (content.mistake)
        view.dispatch({ effects: EditorView.scrollIntoView(Math.min(content.mistake.from, view.state.doc.length)) });
    },
  };
}
