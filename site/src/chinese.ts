// The Chinese texts of VitePress's theme.
import type { DefaultTheme } from "vitepress";

export const chineseTheme: DefaultTheme.Config = {
  outline: { level: [2, 3], label: "本页内容" },
  docFooter: { prev: "上一页", next: "下一页" },
  sidebarMenuLabel: "目录",
  returnToTopLabel: "回到顶部",
  skipToContentLabel: "跳到正文",
  langMenuLabel: "切换语言",
  darkModeSwitchLabel: "外观",
  lightModeSwitchTitle: "切换到浅色模式",
  darkModeSwitchTitle: "切换到深色模式",
  notFound: { title: "页面不存在", quote: "请使用搜索，或返回首页。", linkText: "返回首页", linkLabel: "返回首页" },
};

export const chineseSearch: DefaultTheme.LocalSearchOptions["translations"] = {
  button: { buttonText: "搜索", buttonAriaLabel: "搜索" },
  modal: {
    displayDetails: "显示摘要",
    resetButtonTitle: "清除",
    backButtonTitle: "关闭搜索",
    noResultsText: "没有找到",
    footer: { selectText: "打开", navigateText: "选择", closeText: "关闭" },
  },
};
