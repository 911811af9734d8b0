import { language, setLanguage, t } from "./i18n";

const root = document.documentElement;
root.dataset.theme =
  localStorage.getItem("theme") ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light");

/** Buttons that switch the language and the theme. Both default to the browser's preference. */
export function Preferences({ onChange }: { onChange: () => void }) {
  const english = language === "en";
  const otherTheme = root.dataset.theme === "dark" ? "light" : "dark";
  const switchLanguage = () => {
    setLanguage(english ? "zh-CN" : "en");
    onChange();
  };
  const switchTheme = () => {
    root.dataset.theme = otherTheme;
    localStorage.setItem("theme", otherTheme);
    onChange();
  };
  return (
    <>
      <button type="button" lang={english ? "zh-CN" : "en"} onClick={switchLanguage}>
        {english ? "中文" : "English"}
      </button>
      <button type="button" onClick={switchTheme}>
        {t(otherTheme)}
      </button>
    </>
  );
}
