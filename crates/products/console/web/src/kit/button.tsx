// Buttons, and links that look like them.
import { useId } from "preact/hooks";
import { safe } from "../core/text";
import { navigate } from "./address";
import { Icon, type IconName } from "./icon";
import { useKey } from "./keys";
import { classes, type Parent } from "./parts";

interface ButtonProps extends Parent {
  onClick?: () => unknown;
  href?: string;
  primary?: boolean;
  harmful?: boolean;
  small?: boolean;
  pressed?: boolean;
  shortcut?: string;
  disabled?: boolean;
  /** Why the action is unavailable. */
  blocked?: string | false | null;
}

export function Button({ onClick, href, shortcut, blocked, children, ...state }: ButtonProps) {
  const reason = useId();
  const isOff = Boolean(state.disabled || blocked);
  const act = () => (href ? navigate(href) : onClick?.());
  const label = typeof children === "string" ? children.replace("…", "").trim().toLowerCase() : "";
  useKey(shortcut ?? "", label, shortcut !== undefined && !isOff && act);
  const look = classes("btn", state.harmful ? "harm" : state.primary && "go", state.small && "tiny");
  const content = (
    <>
      {children}
      {shortcut && <kbd aria-hidden="true">{shortcut}</kbd>}
    </>
  );
  if (href && !isOff)
    return (
      <a class={look} href={href}>
        {content}
      </a>
    );
  // Unlike `disabled`, `aria-disabled` lets the button keep the focus.
  return (
    <>
      <button
        type="button"
        class={look}
        aria-pressed={state.pressed}
        aria-disabled={isOff || undefined}
        aria-describedby={blocked ? reason : undefined}
        onClick={isOff ? undefined : act}
      >
        {content}
      </button>
      {blocked && (
        <span id={reason} class="soft small">
          {safe(blocked)}
        </span>
      )}
    </>
  );
}

export function IconButton({ icon, label, onClick }: { icon: IconName; label: string; onClick: () => unknown }) {
  return (
    <button type="button" class="btn bare square" aria-label={label} title={label} onClick={() => onClick()}>
      <Icon name={icon} />
    </button>
  );
}
